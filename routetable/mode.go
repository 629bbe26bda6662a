package routetable

// Mode says whether a route forwards messages or passes whole links.
type Mode uint8

// The modes. A route with another mode than ModeMessage is a link route.
const (
	ModeMessage     Mode = iota // the router takes each message and forwards it
	ModeLink                    // senders and receivers are attached at the route's hop
	ModeLinkSenders             // only senders are
	ModeLinkStandby             // it claims nothing: links that other routes pass are also attached at its hop
)

var modeNames = [...]string{"message", "link", "link-senders", "link-standby"}

func (m Mode) String() string { return nameOf(modeNames[:], int(m)) }

// MarshalText returns the name, for JSON.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText reads the name.
func (m *Mode) UnmarshalText(text []byte) error {
	n, err := readName("mode", modeNames[:], string(text))
	*m = Mode(n)
	return err
}

// Passes reports whether a route of this mode passes a client's sender, or else its receiver.
func (m Mode) Passes(isSender bool) bool {
	return m == ModeLink || m == ModeLinkSenders && isSender
}

// isAMQP reports whether a hop is a peer that the router dials by AMQP. h may be nil.
func isAMQP(h *Hop) bool { return h != nil && (h.Scheme == "amqp" || h.Scheme == "amqps") }
