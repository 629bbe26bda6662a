package routetable

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Durability is the terminus durability that a route asks for on the target of its dialled link.
// The values are the same as on the wire (AMQP 1.0 part 3, 3.5.5).
type Durability uint8

// The values of Durability, named as in AMQP.
const (
	DurabilityNone Durability = iota
	DurabilityConfiguration
	DurabilityUnsettledState
)

var durabilityNames = [...]string{"none", "configuration", "unsettled-state"}

func (d Durability) String() string { return nameOf(durabilityNames[:], int(d)) }

// MarshalText returns the durability's name, such as "configuration".
func (d Durability) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText sets d from a durability's name. It returns an error for an unknown name.
func (d *Durability) UnmarshalText(text []byte) error {
	n, err := readName("durability", durabilityNames[:], string(text))
	*d = Durability(n)
	return err
}

// maxCapabilities bounds the list in bytes. It travels in an attach frame, which cannot be split,
// and a peer may limit frames to 512 bytes.
const maxCapabilities = 255

// parseCapabilities returns the normal form of a comma-separated list: the names in the order
// given, each once, without spaces. A name is an AMQP symbol, so it is ASCII.
func parseCapabilities(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	refuse := func(what string) error {
		return &RefusedError{What: what, Where: "capabilities", Hint: "write names with commas between them, such as queue or topic,shared"}
	}
	if len(text) > maxCapabilities {
		return "", refuse(fmt.Sprintf("the list is longer than %d bytes", maxCapabilities))
	}
	var names []string
	for name := range strings.SplitSeq(text, ",") {
		switch name = strings.Trim(name, " "); {
		case name == "":
			return "", refuse(strconv.Quote(text) + " has an empty name")
		case strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"'[]`, c) }):
			return "", refuse(strconv.Quote(name) + " is not a name: use printable ASCII without spaces, quotes or brackets")
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}
	return strings.Join(names, ","), nil
}

// TargetColumns returns the route's capabilities and durability as they are written in a table,
// such as "capabilities=queue durability=configuration". It is empty where the route has neither.
//
// It serves the router itself.
func (r *Route) TargetColumns() string {
	var parts []string
	if r.Capabilities != "" {
		parts = append(parts, "capabilities="+r.Capabilities)
	}
	if r.Durability != DurabilityNone {
		parts = append(parts, "durability="+r.Durability.String())
	}
	return strings.Join(parts, " ")
}

// checkTarget refuses values of the capabilities and durability columns that SetColumn would not
// have produced.
func checkTarget(r *Route) error {
	if int(r.Durability) >= len(durabilityNames) {
		return &RefusedError{What: "unknown durability", Where: "durability", Hint: "use " + strings.Join(durabilityNames[:], ", ")}
	}
	normal, err := parseCapabilities(r.Capabilities)
	if err == nil && normal != r.Capabilities {
		err = &RefusedError{
			What:  strconv.Quote(r.Capabilities) + " has spaces or a name twice",
			Where: "capabilities",
			Hint:  "write " + normal,
		}
	}
	return err
}

// warnTarget appends a warning if a route that dials no AMQP link has capabilities or a durability.
func warnTarget(dst []Warning, r *Route) []Warning {
	t := r.compiled.template
	dialsAMQP := t.literal && r.compiled.hop.IsDialled()
	mayExpandToAMQP := !t.literal && !t.name
	if dialsAMQP || mayExpandToAMQP {
		return dst
	}
	if r.Capabilities != "" {
		dst = append(dst, warning(r, "capabilities has no effect without an amqp: or amqps: address"))
	}
	if r.Durability != DurabilityNone {
		dst = append(dst, warning(r, "durability has no effect without an amqp: or amqps: address"))
	}
	return dst
}

// Mode says whether a route forwards messages or passes whole links.
type Mode uint8

// The modes. A route with any mode other than ModeMessage is a link route.
const (
	// ModeMessage makes the router receive each message and forward it. It is the default.
	ModeMessage Mode = iota
	// ModeLink attaches clients' senders and receivers at the route's hop.
	ModeLink
	// ModeLinkSenders attaches only clients' senders at the route's hop.
	ModeLinkSenders
	// ModeLinkStandby claims no links. Links that other routes pass are also attached at its hop.
	ModeLinkStandby
)

var modeNames = [...]string{"message", "link", "link-senders", "link-standby"}

func (m Mode) String() string { return nameOf(modeNames[:], int(m)) }

// MarshalText returns the mode's name, such as "link".
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText sets m from a mode's name. It returns an error for an unknown name.
func (m *Mode) UnmarshalText(text []byte) error {
	n, err := readName("mode", modeNames[:], string(text))
	*m = Mode(n)
	return err
}

// Passes reports whether a route of this mode passes a client's link. isSender is true for a
// client's sender, and false for its receiver.
//
// It serves the router itself.
func (m Mode) Passes(isSender bool) bool {
	return m == ModeLink || (m == ModeLinkSenders && isSender)
}

// maxDeadLetter bounds a dead-letter name, in bytes. Every dead letter carries it to the next router.
const maxDeadLetter = 1 << 10

// CheckDeadLetter returns an error if name cannot be a dead-letter name. The empty name is valid,
// and means that none is set.
//
// It serves the router itself.
func CheckDeadLetter(name string) error {
	switch {
	case len(name) > maxDeadLetter:
		return errors.New("the name is longer than 1 KiB")
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the name has control characters, or is not UTF-8")
	case strings.HasPrefix(name, "$"):
		return errors.New("names that begin with $ are reserved")
	case strings.Contains(name, "://"):
		return errors.New("this is a URL, not a name: give a name such as DLQ, and add a route from it to the URL")
	case name == NullAddress, strings.HasPrefix(name, "link:"):
		return errors.New("this is a hop, not a name: give a name such as DLQ, and add a route from it to the hop")
	case strings.HasPrefix(name, "route:"):
		return errors.New(`give the name without "route:" in front`)
	}
	return nil
}

func parseDeadLetter(name string) (string, error) {
	if err := CheckDeadLetter(name); err != nil {
		return "", &RefusedError{What: err.Error(), Where: "dead-letter"}
	}
	return name, nil
}

var captureSyntax = regexp.MustCompile(`\$\{?[0-9]`)

// hasCaptureSyntax reports whether a text contains a capture reference such as $1.
func hasCaptureSyntax(text string) bool { return text != "" && captureSyntax.MatchString(text) }
