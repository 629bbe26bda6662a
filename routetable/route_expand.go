package routetable

import (
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// template is the parsed form of a route's address.
type template struct {
	text    string
	parts   []part
	literal bool   // the address refers to no capture
	value   string // the text of a literal address, with "$$" replaced by "$"; see of
	size    int    // the total length of the literal parts
	highest int    // the highest capture number that is used; $0 is the whole address
	lone    bool   // the address has a "$" that neither a number nor a second "$" follows

	// These fields are set only if the template is not literal.
	name        bool // the address begins with a reserved scheme, so it has no authority
	dynamic     bool // captures supply the whole host
	inHost      int  // parts[:inHost] lie in the scheme or the authority
	afterScheme bool // a capture follows "x:/" and could complete a "://"
}

// literalTemplate is the template of every address without a "$".
var literalTemplate = template{literal: true}

// of returns the expansion of a literal template that was compiled from address.
func (t *template) of(address string) string {
	if t == &literalTemplate {
		return address
	}
	return t.value
}

// part is literal text or, if lit is empty, a capture number. The number is -1 if it is too large
// for any pattern.
type part struct {
	lit   string
	group int
}

// compileTemplate parses an address as Messenger does. "$N" and "${N}" refer to capture N, "$$" is
// "$", and any other "$" is the whole address. A number that is too large refers to a capture that
// does not exist.
func compileTemplate(text string) *template {
	t := &template{text: text}
	var lit []byte
	flush := func() {
		if len(lit) > 0 {
			t.parts = append(t.parts, part{lit: string(lit)})
			t.size += len(lit)
			lit = lit[:0]
		}
	}
	literal := true
	for i := 0; i < len(text); {
		if text[i] != '$' {
			lit = append(lit, text[i])
			i++
			continue
		}
		i++
		if i < len(text) && text[i] == '$' {
			lit = append(lit, '$')
			i++
			continue
		}
		group, end := groupNumber(text, i)
		if end == i {
			t.lone = true
		}
		flush()
		literal = false
		t.parts = append(t.parts, part{group: group})
		if group < 0 {
			t.highest = maxGroup
		}
		t.highest = max(t.highest, group)
		i = end
	}
	flush()
	t.literal = literal
	if literal {
		for _, p := range t.parts {
			t.value += p.lit
		}
		return t
	}
	t.inspect()
	return t
}

// maxGroup is greater than the number of any capture that a pattern can have.
const maxGroup = MaxTextBytes + 1

// groupNumber parses the capture number at text[i:], written as digits or {digits}. If there is no
// number, group is 0, which means the whole address, and end is i.
func groupNumber(text string, i int) (group, end int) {
	start := i
	brace := false
	if i < len(text) && text[i] == '{' {
		brace = true
		i++
	}
	digits := i
	for i < len(text) && text[i] >= '0' && text[i] <= '9' {
		group = min(group*10+int(text[i]-'0'), maxGroup)
		i++
	}
	if i == digits || (brace && (i >= len(text) || text[i] != '}')) {
		return 0, start
	}
	if brace {
		i++
	}
	if group == maxGroup {
		group = -1
	}
	return group, i
}

// inspect finds the captures that could change the host.
func (t *template) inspect() {
	// The skeleton is the address with a NUL for each capture. partAt maps each of its bytes to a
	// part.
	var skeleton []byte
	var partAt []int
	for i, p := range t.parts {
		if p.lit == "" {
			skeleton = append(skeleton, 0)
			partAt = append(partAt, i)
			continue
		}
		for j := 0; j < len(p.lit); j++ {
			skeleton = append(skeleton, max(1, p.lit[j]))
			partAt = append(partAt, i)
		}
	}
	s := string(skeleton)
	head, _, _ := strings.Cut(s, "\x00")
	if _, ok := address.ReservedScheme(head); ok {
		t.name = true
		return
	}
	start := 0
	slash := strings.IndexByte(s, '/')
	if slash > 0 && s[slash-1] == ':' && strings.HasPrefix(s[slash:], "//") {
		start = slash + 2
	} else if isSchemeColon(head) && len(head) < len(s) {
		start = len(head) // amqps:$1 on //host/name
	}
	end := len(s)
	if i := strings.IndexByte(s[start:], '/'); i >= 0 {
		end = start + i
	}
	t.inHost = len(t.parts)
	if end < len(s) {
		t.inHost = partAt[end]
		t.afterScheme = end > 0 && s[end-1] == ':' && end+1 < len(s) && s[end+1] == 0
	}
	host := s[start:end]
	if i := strings.IndexByte(host, '@'); i >= 0 {
		host = host[i+1:]
	}
	if i := strings.IndexByte(host, ']'); strings.HasPrefix(host, "[") && i > 0 {
		host = host[1:i]
	} else if i := strings.LastIndexByte(host, ':'); i >= 0 {
		host = host[:i]
	}
	t.dynamic = host != "" && strings.Trim(host, "\x00") == ""
}

// isSchemeColon reports whether s is a scheme and its colon.
func isSchemeColon(s string) bool {
	return len(s) > 1 && s[len(s)-1] == ':' && strings.Trim(strings.ToLower(s[:len(s)-1]), "abcdefghijklmnopqrstuvwxyz0123456789+.-") == ""
}

// expand fills the template with the captures of addr. ends is the result of Pattern.Capture.
// expand does not validate the result; judge does. ok is false if the result would exceed
// MaxTextBytes.
func (t *template) expand(addr string, ends []int, e Encoding) (result string, ok bool) {
	if t.literal {
		return t.value, true
	}
	size := t.size
	for _, p := range t.parts {
		if p.lit == "" {
			size += e.size(group(addr, ends, p.group))
			if size > MaxTextBytes {
				return "", false
			}
		}
	}
	out := make([]byte, 0, size)
	for _, p := range t.parts {
		if p.lit != "" {
			out = append(out, p.lit...)
		} else {
			out = e.appendTo(out, group(addr, ends, p.group))
		}
	}
	return string(out), true
}

// group returns the text of capture n. That is the whole address for 0, and "" for a capture that
// does not exist.
func group(addr string, ends []int, n int) string {
	switch {
	case n == 0:
		return addr
	case n < 0 || 2*n > len(ends):
		return ""
	}
	return addr[ends[2*n-2]:ends[2*n-1]]
}

// judge returns the hop of an expanded address, or the reason why it is not usable. dynamicHost
// allows captures to supply the whole host.
func (t *template) judge(result string, ok bool, addr string, ends []int, dynamicHost bool) (*Hop, string) {
	if !ok {
		return nil, "the expansion is longer than 64 KiB"
	}
	if !t.literal {
		if problem := t.judgeCaptures(result, addr, ends, dynamicHost); problem != "" {
			return nil, problem
		}
	}
	p, err := address.Parse(result)
	if err != nil {
		return nil, err.Error()
	}
	if p.Problem != "" {
		return nil, p.Problem
	}
	return &p.Hop, ""
}

func (t *template) judgeCaptures(result, addr string, ends []int, dynamicHost bool) string {
	if t.name {
		return ""
	}
	if _, ok := address.ReservedScheme(result); ok || result == NullAddress {
		return "captured text makes it a " + strconv.Quote(strings.SplitN(result, ":", 2)[0]) + " address"
	}
	if t.dynamic {
		if !dynamicHost {
			return "captured text supplies the whole host (set dynamic-host if that is meant)"
		}
		return ""
	}
	if t.afterScheme && strings.HasPrefix(group(addr, ends, t.parts[t.inHost+1].group), "/") {
		return "captured text would begin another host"
	}
	for _, p := range t.parts[:t.inHost] {
		if p.lit != "" {
			continue
		}
		if c := forbidden(group(addr, ends, p.group)); c >= 0 {
			return "captured text beside the host holds " + strconv.QuoteRune(rune(c))
		}
	}
	return ""
}

// forbidden returns the first byte of s that could change which host an address names, or -1.
func forbidden(s string) int {
	for i := 0; i < len(s); i++ {
		switch c := s[i]; c {
		case '@', ':', '/', '[', ']', '?', '#', '%':
			return int(c)
		default:
			if c < ' ' || c == 0x7f {
				return int(c)
			}
		}
	}
	return -1
}

// HasCaptures reports whether the route's address depends on the address that was looked up. It is
// false for a Route that is not in a table.
//
// It serves the router itself.
func (r *Route) HasCaptures() bool { return r.compiled != nil && !r.compiled.template.literal }

// AppendName expands a route whose address is a "route:…" template, and appends the resulting name,
// which is the LookupName of the hop. address must fit the route's pattern. For any other route, or
// if the expansion is not usable, it returns dst unchanged and false. It does not allocate if dst
// has enough capacity.
//
// It serves the router itself.
func (r *Route) AppendName(dst []byte, address string) ([]byte, bool) {
	const scheme = "route:"
	if !r.HasCaptures() || !strings.HasPrefix(r.Address, scheme) {
		return dst, false
	}
	var room [32]int
	ends := r.compiled.pattern.Capture(room[:0], address)
	out := dst
	for i, p := range r.compiled.template.parts {
		text := p.lit
		e := EncodeNone
		if i == 0 {
			text = text[len(scheme):]
		} else if text == "" {
			text = group(address, ends, p.group)
			e = r.Encode
		}
		if len(scheme)+len(out)-len(dst)+e.size(text) > MaxTextBytes {
			return dst, false
		}
		out = e.appendTo(out, text)
	}
	return out, len(out) > len(dst)
}

// Encoding says how captured text is written into a route's address. The rest of the address stays
// as it is written.
type Encoding uint8

// The encodings.
const (
	// EncodeNone writes captured text unchanged. It is the default.
	EncodeNone Encoding = iota
	// EncodePercent writes every byte as %XX, except the unreserved characters of RFC 3986, 2.3.
	EncodePercent
)

var encodingNames = [...]string{"none", "percent"}

func (e Encoding) String() string { return nameOf(encodingNames[:], int(e)) }

// MarshalText returns the encoding's name, such as "percent".
func (e Encoding) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// UnmarshalText sets e from an encoding's name. It returns an error for an unknown name.
func (e *Encoding) UnmarshalText(text []byte) error {
	n, err := readName("encode", encodingNames[:], string(text))
	*e = Encoding(n)
	return err
}

func isUnreserved(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-' || c == '.' || c == '_' || c == '~'
}

// size returns how many bytes appendTo appends for the text.
func (e Encoding) size(text string) int {
	n := len(text)
	if e == EncodePercent {
		for i := range len(text) {
			if !isUnreserved(text[i]) {
				n += 2
			}
		}
	}
	return n
}

func (e Encoding) appendTo(dst []byte, text string) []byte {
	if e == EncodeNone {
		return append(dst, text...)
	}
	const digits = "0123456789ABCDEF"
	for i := range len(text) {
		if c := text[i]; isUnreserved(c) {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&0xf])
		}
	}
	return dst
}
