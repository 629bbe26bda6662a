package routetable

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Durability is the terminus durability that a route asks for on the target of its dialled link.
// The values are those of the wire (AMQP 1.0 part 3, 3.5.5).
type Durability uint8

// The durabilities.
const (
	DurabilityNone Durability = iota
	DurabilityConfiguration
	DurabilityUnsettledState
)

var durabilityNames = [...]string{"none", "configuration", "unsettled-state"}

func (d Durability) String() string { return nameOf(durabilityNames[:], int(d)) }

// MarshalText returns the name, for JSON.
func (d Durability) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads the name.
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

// checkTarget refuses values of these columns that SetColumn would not have produced.
func checkTarget(r *Route) error {
	if int(r.Durability) >= len(durabilityNames) {
		return &RefusedError{What: "unknown durability", Where: "durability", Hint: "use " + strings.Join(durabilityNames[:], ", ")}
	}
	normal, err := parseCapabilities(r.Capabilities)
	if err == nil && normal != r.Capabilities {
		err = &RefusedError{What: strconv.Quote(r.Capabilities) + " has spaces or a name twice", Where: "capabilities", Hint: "write " + normal}
	}
	return err
}

// warnTarget appends a warning for each of these columns on a route that dials no AMQP link.
func warnTarget(dst []Warning, r *Route) []Warning {
	t, scheme := r.c.template, r.c.hop.Scheme
	if t.literal && (scheme == "amqp" || scheme == "amqps") || !t.literal && !t.name {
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
