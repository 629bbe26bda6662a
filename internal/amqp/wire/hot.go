package wire

import (
	"encoding/binary"
	"math"
	"slices"
)

// Each parser in this file has two parts. parseFast handles the encodings that peers nearly always
// send, and returns 0 for anything else, valid or not. parseSlow handles every encoding and reports
// errors. A fuzz target checks that the two agree.

// unread is the position after a field that parseFast cannot read. It is beyond any input, so all
// later fields fail too, and one test at the end finds that.
const unread = math.MaxUint

// uintAt reads the uint or the null at i. Positions are unsigned, which spares the compiler its own
// checks of the bounds.
func uintAt(b []byte, i uint) (v uint32, has bool, next uint) {
	if size := uint(len(b)); i < size {
		switch code := b[i]; {
		case code == fmtUint && i+4 < size:
			return binary.BigEndian.Uint32(b[i+1 : i+5 : i+5]), true, i + 5
		case code == fmtUint0:
			return 0, true, i + 1
		case code == fmtSmallUint && i+1 < size:
			return uint32(b[i+1]), true, i + 2
		case code == fmtNull:
			return 0, false, i + 1
		}
	}
	return 0, false, unread
}

// boolAt reads the one-byte boolean or the null at i.
func boolAt(b []byte, i uint) (v, has bool, next uint) {
	if i < uint(len(b)) {
		switch code := b[i]; {
		case code == fmtNull:
			return false, false, i + 1
		case code == fmtTrue || code == fmtFalse:
			return code == fmtTrue, true, i + 1
		}
	}
	return false, false, unread
}

// fastHead reads the head of a composite with a smallulong descriptor. b is body up to the end of
// that composite. count is 0 for any other input.
func fastHead(body []byte, code byte) (b []byte, first, count uint) {
	if len(body) < 6 || body[0] != fmtDescribed || body[1] != fmtSmallUlong || body[2] != code {
		return nil, 0, 0
	}
	if end := 5 + int(body[4]); body[3] == fmtList8 && end <= len(body) {
		return body[:end], 6, uint(body[5])
	}
	if len(body) >= 12 && body[3] == fmtList32 {
		if end := 8 + uint64(binary.BigEndian.Uint32(body[4:])); end <= uint64(len(body)) {
			return body[:end], 12, uint(binary.BigEndian.Uint32(body[8:]))
		}
	}
	return nil, 0, 0
}

// Parse decodes the transfer at the start of body, and returns the payload as rest. Tag and State
// alias body.
//
// It does not allocate.
func (t *Transfer) Parse(body []byte) (rest []byte, err error) {
	*t = Transfer{}
	if end := t.parseFast(body); end > 0 {
		return body[end:], nil
	}
	return t.parseSlow(body)
}

//go:noinline
func (t *Transfer) parseFast(body []byte) int {
	b, i, n := fastHead(body, CodeTransfer)
	var hasHandle bool
	t.Handle, hasHandle, i = uintAt(b, i)
	if !hasHandle || n < 3 || n > 11 {
		return 0
	}
	t.DeliveryID, t.HasDeliveryID, i = uintAt(b, i)
	switch size := uint(len(b)); {
	case i >= size:
		return 0
	case b[i] == fmtBin8 && i+1 < size:
		start := i + 2
		i = start + uint(b[i+1])
		if i > size {
			return 0
		}
		t.Tag = b[start:i:i]
		t.HasTag = true
	case b[i] == fmtNull:
		i++
	default:
		return 0
	}
	if n > 3 {
		t.MessageFormat, t.HasMessageFormat, i = uintAt(b, i)
	}
	if n > 4 {
		t.Settled, t.HasSettled, i = boolAt(b, i)
	}
	if n > 5 {
		t.More, _, i = boolAt(b, i)
	}
	for f := uint(6); f < n; f++ { // These fields are rare. Accept only null, or an equivalent false.
		if i >= uint(len(b)) || (b[i] != fmtNull && (b[i] != fmtFalse || f < 8)) {
			return 0
		}
		i++
	}
	return endAt(b, i)
}

// endAt returns the length of a composite if its last field has ended at i, and otherwise 0.
func endAt(b []byte, i uint) int {
	if i != uint(len(b)) {
		return 0
	}
	return len(b)
}

func (t *Transfer) parseSlow(body []byte) (rest []byte, err error) {
	*t = Transfer{}
	r := readComposite(body, 0, CodeTransfer, "transfer", 11)
	var ok bool
	t.Handle, ok = r.uint32("handle")
	r.need("handle", ok)
	t.DeliveryID, t.HasDeliveryID = r.uint32("delivery-id")
	t.Tag, t.HasTag = r.binary("delivery-tag")
	t.MessageFormat, t.HasMessageFormat = r.uint32("message-format")
	t.Settled, t.HasSettled = r.boolean("settled")
	t.More, _ = r.boolean("more")
	if r.remaining > 0 {
		t.RcvSettleMode, t.HasRcvSettleMode = r.choice("rcv-settle-mode", ReceiverSecond)
		t.State = r.state("state")
		t.Resume, _ = r.boolean("resume")
		t.Aborted, _ = r.boolean("aborted")
		t.Batchable, _ = r.boolean("batchable")
	}
	return r.done(body)
}

// Append appends the transfer without a frame header and payload.
func (t *Transfer) Append(dst []byte) []byte {
	w := writeComposite(dst, CodeTransfer)
	w.uint32(t.Handle, true)
	w.uint32(t.DeliveryID, t.HasDeliveryID)
	w.binary(t.Tag, t.HasTag)
	w.uint32(t.MessageFormat, t.HasMessageFormat)
	w.boolean(t.Settled, t.HasSettled)
	w.boolean(true, t.More)
	w.uint8(t.RcvSettleMode, t.HasRcvSettleMode)
	w.raw(t.State)
	w.boolean(true, t.Resume)
	w.boolean(true, t.Aborted)
	w.boolean(true, t.Batchable)
	return w.done()
}

const (
	// MaxTagSize is the size of the longest delivery-tag (AMQP 1.0 part 2, 2.8.7). Parse does not
	// enforce it.
	MaxTagSize = 32

	// MaxTransferHeader is the most bytes that AppendTransferHeader appends for a transfer with no
	// State and a tag of at most MaxTagSize bytes. A payload of max-frame-size minus
	// MaxTransferHeader fits in one frame.
	MaxTransferHeader = FrameHeaderSize + 3 + 3 + 5 + 5 + 2 + MaxTagSize + 5 + 1 + 1 + 2 + 1 + 1 + 1 + 1
)

// AppendTransferHeader appends the frame header and performative of a transfer. The caller appends
// the payload and calls [EndFrame]. Until then, the frame size covers only what this function
// appended.
//
// Cost: about 20 ns if only the fields Handle to More are used and the tag is no longer than
// MaxTagSize. Otherwise it costs as much as Append.
func AppendTransferHeader(dst []byte, channel uint16, t *Transfer) []byte {
	start := len(dst)
	if t.State != nil || t.HasRcvSettleMode || t.Resume || t.Aborted || t.Batchable || len(t.Tag) > MaxTagSize ||
		!t.HasDeliveryID || !t.HasTag {
		dst, start = BeginFrame(dst, FrameAMQP, channel)
		return EndFrame(t.Append(dst), start)
	}

	// Grow the buffer once, then store at fixed offsets. The handle and delivery-id are written at
	// full width, and format, settled and more are always present.
	dst = slices.Grow(dst, MaxTransferHeader)
	b := dst[start : start+MaxTransferHeader]
	copy(b, "\x00\x00\x00\x00\x02\x00\x00\x00\x00\x53\x14\xc0\x00\x06\x70\x00\x00\x00\x00\x70\x00\x00\x00\x00\xa0")
	binary.BigEndian.PutUint16(b[6:], channel)
	binary.BigEndian.PutUint32(b[15:], t.Handle)
	binary.BigEndian.PutUint32(b[20:], t.DeliveryID)
	b[25] = byte(len(t.Tag))
	n := 26 + copy(b[26:], t.Tag)
	switch {
	case !t.HasMessageFormat:
		b[n] = fmtNull
		n++
	case t.MessageFormat == 0:
		b[n] = fmtUint0
		n++
	default:
		b[n] = fmtUint
		binary.BigEndian.PutUint32(b[n+1:], t.MessageFormat)
		n += 5
	}
	b[n] = flag(t.Settled)
	b[n+1] = flag(t.More)
	if !t.HasSettled {
		b[n] = fmtNull
	}
	n += 2
	b[12] = byte(n - 13) // the list8 size: the bytes after the size field
	binary.BigEndian.PutUint32(b, uint32(n))
	return dst[:start+n]
}

// AppendDelivery appends a single transfer frame for a message of format 0 that consists of head
// followed by body. The delivery-id is used as the tag. The output is the same as
// AppendTransferFrame would produce.
func AppendDelivery(dst []byte, channel uint16, handle, id uint32, settled bool, head, body []byte) []byte {
	start := len(dst)
	size := len(deliveryForm) + len(head) + len(body)
	dst = slices.Grow(dst, size)[:start+len(deliveryForm)]
	b := (*[len(deliveryForm)]byte)(dst[start:])
	*b = deliveryForm
	binary.BigEndian.PutUint32(b[:], uint32(size))
	binary.BigEndian.PutUint16(b[6:], channel)
	binary.BigEndian.PutUint32(b[15:], handle)
	binary.BigEndian.PutUint32(b[20:], id)
	binary.BigEndian.PutUint32(b[26:], id)
	if settled {
		b[31] = fmtTrue
	}
	if len(head) > 0 {
		dst = append(dst, head...)
	}
	return append(dst, body...)
}

// deliveryForm is the frame template that AppendDelivery fills in.
var deliveryForm = [33]byte(AppendTransferHeader(nil, 0, &Transfer{
	HasDeliveryID: true, Tag: make([]byte, 4), HasTag: true, HasMessageFormat: true,
}))

// flag returns the format code of a boolean.
func flag(v bool) byte {
	if v {
		return fmtTrue
	}
	return fmtFalse
}

// AppendTransferFrame appends a whole transfer frame.
func AppendTransferFrame(dst []byte, channel uint16, t *Transfer, payload []byte) []byte {
	start := len(dst)
	dst = append(AppendTransferHeader(dst, channel, t), payload...)
	return EndFrame(dst, start)
}

// Parse decodes the flow at the start of body, and returns the remaining bytes as rest.
//
// It allocates only for properties.
func (f *Flow) Parse(body []byte) (rest []byte, err error) {
	*f = Flow{}
	if end := f.parseFast(body); end > 0 {
		return body[end:], nil
	}
	return f.parseSlow(body)
}

func (f *Flow) parseFast(body []byte) int {
	b, i, n := fastHead(body, CodeFlow)
	var hasIncoming, hasNext, hasOutgoing bool
	f.NextIncomingID, f.HasNextIncomingID, i = uintAt(b, i)
	f.IncomingWindow, hasIncoming, i = uintAt(b, i)
	f.NextOutgoingID, hasNext, i = uintAt(b, i)
	f.OutgoingWindow, hasOutgoing, i = uintAt(b, i)
	if !hasIncoming || !hasNext || !hasOutgoing || n < 4 || n > 10 {
		return 0
	}
	if n > 4 {
		f.Handle, f.HasHandle, i = uintAt(b, i)
	}
	if n > 5 {
		f.DeliveryCount, f.HasDeliveryCount, i = uintAt(b, i)
	}
	if n > 6 {
		f.LinkCredit, f.HasLinkCredit, i = uintAt(b, i)
	}
	if n > 7 {
		f.Available, f.HasAvailable, i = uintAt(b, i)
	}
	if n > 8 {
		f.Drain, _, i = boolAt(b, i)
	}
	if n > 9 {
		f.Echo, _, i = boolAt(b, i)
	}
	return endAt(b, i)
}

func (f *Flow) parseSlow(body []byte) (rest []byte, err error) {
	*f = Flow{}
	r := readComposite(body, 0, CodeFlow, "flow", 11)
	var ok bool
	f.NextIncomingID, f.HasNextIncomingID = r.uint32("next-incoming-id")
	f.IncomingWindow, ok = r.uint32("incoming-window")
	r.need("incoming-window", ok)
	f.NextOutgoingID, ok = r.uint32("next-outgoing-id")
	r.need("next-outgoing-id", ok)
	f.OutgoingWindow, ok = r.uint32("outgoing-window")
	r.need("outgoing-window", ok)
	if r.remaining > 0 {
		f.Handle, f.HasHandle = r.uint32("handle")
		f.DeliveryCount, f.HasDeliveryCount = r.uint32("delivery-count")
		f.LinkCredit, f.HasLinkCredit = r.uint32("link-credit")
		f.Available, f.HasAvailable = r.uint32("available")
		f.Drain, _ = r.boolean("drain")
		f.Echo, _ = r.boolean("echo")
		f.Properties = r.fields("properties")
	}
	return r.done(body)
}

// Append appends the performative, without a frame header.
func (f *Flow) Append(dst []byte) []byte {
	w := writeComposite(dst, CodeFlow)
	w.uint32(f.NextIncomingID, f.HasNextIncomingID)
	w.uint32(f.IncomingWindow, true)
	w.uint32(f.NextOutgoingID, true)
	w.uint32(f.OutgoingWindow, true)
	w.uint32(f.Handle, f.HasHandle)
	w.uint32(f.DeliveryCount, f.HasDeliveryCount)
	w.uint32(f.LinkCredit, f.HasLinkCredit)
	w.uint32(f.Available, f.HasAvailable)
	w.boolean(true, f.Drain)
	w.boolean(true, f.Echo)
	w.fields(f.Properties)
	return w.done()
}

// Parse decodes the disposition at the start of body, and returns the remaining bytes as rest.
// State aliases body.
//
// It does not allocate.
func (d *Disposition) Parse(body []byte) (rest []byte, err error) {
	*d = Disposition{}
	if end := d.parseFast(body); end > 0 {
		return body[end:], nil
	}
	return d.parseSlow(body)
}

func (d *Disposition) parseFast(body []byte) int {
	b, i, n := fastHead(body, CodeDisposition)
	role, hasRole, i := boolAt(b, i)
	first, hasFirst, i := uintAt(b, i)
	if !hasRole || !hasFirst || n < 2 || n > 6 {
		return 0
	}
	d.Role = Role(role)
	d.First = first
	hasLast := false
	if n > 2 {
		d.Last, hasLast, i = uintAt(b, i)
	}
	if !hasLast {
		d.Last = first
	}
	if n > 3 {
		d.Settled, _, i = boolAt(b, i)
	}
	if n > 4 {
		d.State, i = stateAt(b, i)
	}
	if n > 5 {
		d.Batchable, _, i = boolAt(b, i)
	}
	return endAt(b, i)
}

// stateAt reads the delivery state or the null at i.
func stateAt(b []byte, i uint) (state []byte, next uint) {
	switch size := uint(len(b)); {
	case i >= size:
	case b[i] == fmtNull:
		return nil, i + 1
	case b[i] != fmtDescribed:
	case i+3 < size && b[i+1] == fmtSmallUlong && b[i+3] == fmtList0:
		return b[i : i+4 : i+4], i + 4
	default:
		if end, bad := skip(b, int(i)); bad == "" {
			return b[i:end:end], uint(end)
		}
	}
	return nil, unread
}

func (d *Disposition) parseSlow(body []byte) (rest []byte, err error) {
	*d = Disposition{}
	r := readComposite(body, 0, CodeDisposition, "disposition", 6)
	role, ok := r.boolean("role")
	r.need("role", ok)
	d.Role = Role(role)
	d.First, ok = r.uint32("first")
	r.need("first", ok)
	d.Last, ok = r.uint32("last")
	if !ok {
		d.Last = d.First
	}
	d.Settled, _ = r.boolean("settled")
	d.State = r.state("state")
	d.Batchable, _ = r.boolean("batchable")
	return r.done(body)
}

// Append appends the performative, without a frame header.
func (d *Disposition) Append(dst []byte) []byte {
	// The usual case: five fields in a list8.
	if d.Settled && !d.Batchable && len(d.State) > 0 && len(d.State) < 200 {
		dst = append(dst, fmtDescribed, fmtSmallUlong, CodeDisposition, fmtList8, 0, 5, flag(bool(d.Role)))
		size := len(dst) - 3
		dst = appendUint(dst, d.First)
		if d.Last == d.First {
			dst = append(dst, fmtNull)
		} else {
			dst = appendUint(dst, d.Last)
		}
		dst = append(append(dst, flag(true)), d.State...)
		dst[size] = byte(len(dst) - size - 1)
		return dst
	}
	w := writeComposite(dst, CodeDisposition)
	w.boolean(bool(d.Role), true)
	w.uint32(d.First, true)
	w.uint32(d.Last, d.Last != d.First)
	w.boolean(true, d.Settled)
	w.raw(d.State)
	w.boolean(true, d.Batchable)
	return w.done()
}
