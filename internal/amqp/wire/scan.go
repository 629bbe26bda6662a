package wire

import "math"

// Span is a part of a payload: payload[Start:End]. The zero Span means that the part is absent.
type Span struct{ Start, End uint32 }

func span(start, end int) Span { return Span{uint32(start), uint32(end)} }

// Of returns the span's bytes, or nil if the span is absent.
func (p Span) Of(payload []byte) []byte {
	if p.End == 0 {
		return nil
	}
	return payload[p.Start:p.End:p.End]
}

// Present reports whether the part exists.
func (p Span) Present() bool { return p.End != 0 }

// Sections holds the positions of a message's sections (AMQP 1.0 part 3, 3.2). A section's span
// begins with its descriptor.
type Sections struct {
	Header                Span
	DeliveryAnnotations   Span
	MessageAnnotations    Span
	Properties            Span
	ApplicationProperties Span // ScanMessage only
	Body                  Span // ScanMessage only: all data or sequence sections, or the value
	Footer                Span // ScanMessage only

	// Bare is the offset of the bare message and its footer, which follow the header and the
	// annotations. It is the length of the payload if neither was found.
	Bare int

	To    Span // the text of properties.to
	HasTo bool

	// HeadComplete is set if the scan reached the properties or a later section. The results up to
	// that point are then final, even if more payload follows.
	HeadComplete bool

	// PropertiesComplete is like HeadComplete, but includes the application properties. It is set
	// if ScanMessage reached the body or the footer.
	PropertiesComplete bool
}

// ToText returns the text of properties.to, or nil if there is none. The result aliases payload.
func (s *Sections) ToText(payload []byte) []byte {
	if !s.HasTo {
		return nil
	}
	return payload[s.To.Start:s.To.End:s.To.End]
}

// ScanHead locates the sections up to and including the properties, and the `to` field. That is all
// that routing needs, and nothing after the properties is examined. The payload may therefore be
// the first part of a longer message, cut anywhere in or after the application properties.
//
// If the payload is cut earlier, ScanHead returns an error with Short set. If the cut is between
// two sections, it returns no error and leaves HeadComplete false. It is an error if sections are
// out of order, if `to` is not a string, or if there are more than 13 properties.
//
// Cost: about 45 ns for a message with header and properties; no allocation.
func ScanHead(payload []byte, s *Sections) error {
	return scan(payload, s, false, checkedText)
}

// ScanMessage locates all sections of a whole message and checks their order. It does not look
// inside annotations, application properties or bodies. A message without a body is not an error.
// If the payload is cut inside a section, ScanMessage returns an error with Short set, and still
// records the sections before the cut.
func ScanMessage(payload []byte, s *Sections) error {
	return scan(payload, s, true, checkedText)
}

func scan(payload []byte, s *Sections, whole bool, rule textRule) error {
	*s = Sections{Bare: len(payload)}
	if uint64(len(payload)) > math.MaxUint32 {
		return failed(0, "message of 4 GiB or more")
	}
	last := uint64(0)
	for i := 0; i < len(payload); {
		code, isSmall := smallDescriptor(payload, uint(i))
		v := i + 3
		bad := ""
		if !isSmall {
			if code, v, bad = descriptorSlow(payload, i); bad != "" {
				return failed(v, bad)
			}
		}
		if code < CodeHeader || code > CodeFooter {
			return failed(i, "not a section of a message")
		}
		if !follows(last, code) {
			return failed(i, "section out of order")
		}
		last = code
		if code >= CodeProperties && !s.HeadComplete {
			s.HeadComplete = true
			s.Bare = i
		}
		if code > CodeProperties {
			if !whole {
				return nil
			}
			s.PropertiesComplete = code > CodeApplicationProperties
		}
		var end int
		if code == CodeProperties {
			end, bad = s.scanProperties(payload, v, rule)
			v = end
		} else if end = shortSection(code, payload, v); end == 0 {
			bad = sectionType(code, payload, v)
			if bad == "" {
				end, bad = skip(payload, v)
				v = end
			}
		}
		if bad != "" {
			return failed(v, bad)
		}
		switch code {
		case CodeHeader:
			s.Header = span(i, end)
		case CodeDeliveryAnnotations:
			s.DeliveryAnnotations = span(i, end)
		case CodeMessageAnnotations:
			s.MessageAnnotations = span(i, end)
		case CodeProperties:
			s.Properties = span(i, end)
			if !whole {
				return nil
			}
		case CodeApplicationProperties:
			s.ApplicationProperties = span(i, end)
		case CodeFooter:
			s.Footer = span(i, end)
		default:
			if !s.Body.Present() {
				s.Body.Start = uint32(i)
			}
			s.Body.End = uint32(end)
		}
		i = end
	}
	return nil
}

// follows reports whether a section may come after the previous section, which is 0 if there is
// none. Data and sequence sections may be repeated, but a message has only one kind of body.
func follows(last, code uint64) bool {
	switch last {
	case CodeData, CodeSequence:
		return code == last || code == CodeFooter
	case CodeValue:
		return code == CodeFooter
	}
	return code > last
}

// shortSection returns the end of a header or annotations section in the 8-bit form. It returns 0
// for anything else, valid or not.
func shortSection(code uint64, b []byte, v int) (end int) {
	want := byte(fmtMap8)
	if code == CodeHeader {
		want = fmtList8
	}
	if code >= CodeProperties || v+2 >= len(b) || b[v] != want {
		return 0
	}
	size := int(b[v+1])
	count := int(b[v+2])
	end = v + 2 + size
	if end > len(b) || count >= size || (want == fmtMap8 && count&1 != 0) {
		return 0
	}
	return end
}

// sectionType checks that the value at v has the type that its section requires, or has not arrived
// yet.
func sectionType(code uint64, b []byte, v int) (bad string) {
	if v >= len(b) {
		return badShort
	}
	ok := true
	switch c := b[v]; code {
	case CodeHeader, CodeSequence:
		ok = c == fmtList8 || c == fmtList0 || c == fmtList32
	case CodeData:
		ok = c == fmtBin8 || c == fmtBin32
	case CodeValue:
	default:
		ok = c == fmtMap8 || c == fmtMap32
	}
	if !ok {
		return "section of the wrong type"
	}
	return ""
}

const propertyFields = 13

// scanProperties finds `to` in the properties list at i. If bad is not empty, end is the offset of
// the fault.
func (s *Sections) scanProperties(b []byte, i int, rule textRule) (end int, bad string) {
	at := i
	i, count, end, bad := listHead(b, i)
	if bad != "" {
		return at, bad
	}
	if count > propertyFields {
		return at, "more properties than defined"
	}
	if count < 3 {
		return end, ""
	}
	in := b[:end]
	for range 2 { // message-id, user-id
		if i < end && in[i] == fmtNull {
			i++
		} else if i+1 < end && in[i] == fmtStr8 && int(in[i+1]) < end-i-1 {
			i += 2 + int(in[i+1])
		} else if i, bad = skip(in, i); bad != "" {
			return i, inList(bad)
		}
	}
	if i < end && in[i] == fmtNull {
		return end, ""
	}
	var text []byte
	next := 0
	ok := false
	if i+1 < end && in[i] == fmtStr8 && int(in[i+1]) < end-i-1 {
		next = i + 2 + int(in[i+1])
		ok = true
		text = in[i+2 : next]
	} else {
		text, next, ok = variable(in, i, fmtStr8)
	}
	switch {
	case !ok:
		next, bad = skip(in, i)
		if bad != "" {
			return next, inList(bad)
		}
		return i, "properties: to: not a string"
	case !isUTF8(text) && rule == checkedText:
		return i, "properties: to: string is not UTF-8"
	}
	s.To = span(next-len(text), next)
	s.HasTo = true
	return end, ""
}

// inList converts the fault of a value that extends beyond its list into a fault that more input
// cannot fix.
func inList(bad string) string {
	if bad == badShort {
		return "field longer than its container"
	}
	return bad
}

// OneData returns the content of a body that is a single data section. The result aliases body,
// which must be as ScanMessage located it. ok is false for any other body.
func OneData(body []byte) (data []byte, ok bool) {
	code, v, bad := descriptor(body, 0)
	if bad != "" || code != CodeData {
		return nil, false
	}
	data, next, ok := variable(body, v, fmtBin8)
	return data, ok && next == len(body)
}
