package wire

// StateKind identifies the type of a delivery state (AMQP 1.0 part 3, 3.4; part 4, 4.5).
type StateKind uint8

// The delivery states. Accepted to Modified are outcomes: they end a delivery.
const (
	StateNone StateKind = iota // no state was given
	Received
	Accepted
	Rejected
	Released
	Modified
	Declared
	Transactional
	Unknown // a descriptor that the specification does not name
)

var stateNames = [...]string{"none", "received", "accepted", "rejected", "released", "modified", "declared", "transactional", "unknown"}

func (k StateKind) String() string { return stateNames[min(k, Unknown)] }

// These are the encodings of states without fields, for Transfer.State and Disposition.State.
const (
	EncodedAccepted = "\x00\x53\x24\x45"
	EncodedReleased = "\x00\x53\x26\x45"
)

// State is a delivery state. The comment of each field names the kinds that use it.
type State struct {
	Kind              StateKind
	Error             *Error // Rejected
	DeliveryFailed    bool   // Modified
	UndeliverableHere bool   // Modified
	Annotations       Map    // Modified: message-annotations to be merged into the message's
	SectionNumber     uint32 // Received
	SectionOffset     uint64 // Received
	TxnID             []byte // Declared, Transactional
	Outcome           []byte // Transactional: a copy of the encoded outcome; nil if absent
}

// PeekState returns the kind of an encoded state without decoding its fields.
//
// Cost: about 10 ns if the descriptor is a smallulong; no allocation.
func PeekState(raw []byte) StateKind {
	if len(raw) == 0 { // This check is inlined, and most transfers have no state.
		return StateNone
	}
	return peekState(raw)
}

func peekState(raw []byte) StateKind {
	if string(raw) == EncodedAccepted {
		return Accepted
	}
	if raw[0] == fmtNull {
		return StateNone
	}
	code, _, bad := descriptor(raw, 0)
	if bad != "" {
		return Unknown
	}
	switch code {
	case CodeReceived:
		return Received
	case CodeAccepted:
		return Accepted
	case CodeRejected:
		return Rejected
	case CodeReleased:
		return Released
	case CodeModified:
		return Modified
	case CodeDeclared:
		return Declared
	case CodeTransactional:
		return Transactional
	}
	return Unknown
}

// Parse decodes a state, which must fill all of raw. An absent or null state is StateNone, and a
// state with an unknown descriptor is Unknown. Neither is an error. The result does not alias raw.
func (s *State) Parse(raw []byte) error {
	*s = State{Kind: PeekState(raw)}
	var r reader
	var ok bool
	switch s.Kind {
	case StateNone, Unknown:
		if len(raw) == 0 {
			return nil
		}
		next, bad := skip(raw, 0)
		if bad == "" && next != len(raw) {
			bad = "bytes left after the state"
		}
		if bad != "" {
			return failed(next, bad)
		}
		return nil
	case Received:
		r = readComposite(raw, 0, CodeReceived, "received", 2)
		s.SectionNumber, ok = r.uint32("section-number")
		r.need("section-number", ok)
		s.SectionOffset, ok = r.uint64("section-offset")
		r.need("section-offset", ok)
	case Accepted:
		r = readComposite(raw, 0, CodeAccepted, "accepted", 0)
	case Rejected:
		r = readComposite(raw, 0, CodeRejected, "rejected", 1)
		s.Error = r.error("error")
	case Released:
		r = readComposite(raw, 0, CodeReleased, "released", 0)
	case Modified:
		r = readComposite(raw, 0, CodeModified, "modified", 3)
		s.DeliveryFailed, _ = r.boolean("delivery-failed")
		s.UndeliverableHere, _ = r.boolean("undeliverable-here")
		s.Annotations = r.fields("message-annotations")
	case Declared:
		r = readComposite(raw, 0, CodeDeclared, "declared", 1)
		s.TxnID, ok = r.copied("txn-id")
		r.need("txn-id", ok)
	case Transactional:
		r = readComposite(raw, 0, CodeTransactional, "transactional-state", 2)
		s.TxnID, ok = r.copied("txn-id")
		r.need("txn-id", ok)
		if o := r.state("outcome"); o != nil {
			s.Outcome = append([]byte(nil), o...)
		}
	}
	rest, err := r.done(raw)
	if err == nil && len(rest) > 0 {
		err = failed(len(raw)-len(rest), "bytes left after the state")
	}
	return err
}

// Append appends the state as a described list. StateNone and Unknown append nothing.
func (s *State) Append(dst []byte) []byte {
	var w writer
	switch s.Kind {
	case Received:
		w = writeComposite(dst, CodeReceived)
		w.uint32(s.SectionNumber, true)
		w.uint64(s.SectionOffset, true)
	case Accepted:
		return append(dst, EncodedAccepted...)
	case Rejected:
		w = writeComposite(dst, CodeRejected)
		w.error(s.Error)
	case Released:
		return append(dst, EncodedReleased...)
	case Modified:
		w = writeComposite(dst, CodeModified)
		w.boolean(true, s.DeliveryFailed)
		w.boolean(true, s.UndeliverableHere)
		w.fields(s.Annotations)
	case Declared:
		w = writeComposite(dst, CodeDeclared)
		w.binary(s.TxnID, true)
	case Transactional:
		w = writeComposite(dst, CodeTransactional)
		w.binary(s.TxnID, true)
		w.raw(s.Outcome)
	default:
		return dst
	}
	return w.done()
}
