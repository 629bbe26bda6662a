package wire

// A composite may omit its trailing null fields (AMQP 1.0 part 1, 1.4), and the Append methods do.
// Azure's Python SDKs read fields by position, and crash if one is missing. PadFrame adds the
// omitted fields for such peers.

// fieldCounts holds the number of fields of each composite that PadFrame completes, by descriptor.
var fieldCounts = [...]int{
	CodeOpen: 10, CodeBegin: 8, CodeAttach: 14, CodeFlow: 11, CodeTransfer: 11, CodeDisposition: 6,
	CodeDetach: 3, CodeEnd: 1, CodeClose: 1, CodeError: 3, CodeSource: 11, CodeTarget: 7,
	CodeRejected: 1, CodeSASLOutcome: 2,
	// No field is added to this state, but its outcome may hold an error that needs padding.
	CodeTransactional: 1,
}

// maxPaddedDepth is the deepest nesting that the specification gives these composites: an error in a
// rejection in the transactional state of a disposition.
const maxPaddedDepth = 4

// PadFrame rewrites the frame that begins at start so that its performative, and the termini and
// errors in it, have all their fields. The performative must be the last thing in b, so
// a transfer is padded before its payload is appended.
func PadFrame(b []byte, start int) []byte {
	body := start + FrameHeaderSize
	if v := b[body:]; isTransferWithoutState(v) { // This is done for each message, so it is done in place.
		const nulls = "\x40\x40\x40\x40\x40\x40\x40\x40\x40\x40\x40"
		missing := nulls[v[5]:]
		v[4] += byte(len(missing))
		v[5] += byte(len(missing))
		return EndFrame(append(b, missing...), start)
	}
	end := len(b)
	b = appendPadded(b, b[body:], maxPaddedDepth)
	return EndFrame(append(b[:body], b[end:]...), start)
}

// isTransferWithoutState reports whether v is a transfer in a list8 that ends before the field
// state, and whose size leaves space for the remaining fields.
func isTransferWithoutState(v []byte) bool {
	return len(v) > 6 && len(v) < 240 && v[2] == CodeTransfer && v[3] == fmtList8 && v[5] <= 7
}

// appendPadded appends the encoded value v. A composite of fieldCounts gains its missing fields.
// Any other value, also a malformed one that a peer has sent, is appended unchanged.
func appendPadded(dst, v []byte, depth int) []byte {
	if depth == 0 || v[0] != fmtDescribed {
		return append(dst, v...)
	}
	code, list, bad := descriptor(v, 0)
	if bad != "" || code >= uint64(len(fieldCounts)) || fieldCounts[code] == 0 {
		return append(dst, v...)
	}
	at, count, end, bad := listHead(v, list)
	if bad != "" {
		return append(dst, v...)
	}
	w := writeComposite(dst, byte(code))
	for range count {
		next, bad := skip(v[:end], at)
		if bad != "" {
			return append(dst, v...)
		}
		w.wrote(appendPadded(w.data, v[at:next], depth-1))
		at = next
	}
	for w.written < fieldCounts[code] {
		w.wrote(append(w.data, fmtNull))
	}
	return w.done()
}
