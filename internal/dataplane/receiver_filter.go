package dataplane

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

// filters is the filter set of a receiver's source (AMQP 1.0 part 3, 3.5.8), split into the filters
// that the node applies and the filters that it ignores.
type filters struct {
	selector string   // the selectors of applied, joined by AND
	applied  wire.Map // the filters as the receiver wrote them, for the attach's answer
	ignored  wire.Map
}

// readFilters finds the selectors in a filter set. It returns an error if a selector does not
// compile. noLocal is the selector that implements the no-local filter, or "" if that filter cannot
// be applied.
func readFilters(set wire.Map, noLocal string) (f filters, _ *engine.LinkError) {
	var selectors []string
	for _, entry := range set {
		value, ok := wire.SelectorValue(entry)
		if noLocal != "" && wire.IsNoLocalFilter(entry) {
			value = noLocal
			ok = true
		}
		if !ok {
			f.ignored = append(f.ignored, entry)
			continue
		}
		text, err := selectorText(value)
		if err != nil {
			return f, badFilter(fmt.Sprintf("filter %.64q: %v", fmt.Sprint(entry.Key), err))
		}
		f.applied = append(f.applied, entry)
		if text != "" {
			selectors = append(selectors, text)
		}
	}
	if len(selectors) == 1 {
		f.selector = selectors[0]
	} else if len(selectors) > 1 {
		f.selector = "(" + strings.Join(selectors, ") AND (") + ")"
		if _, err := predicate.CompileSelector(f.selector); err != nil {
			return f, badFilter(fmt.Sprintf("the %d selectors joined by AND: %v", len(selectors), err))
		}
	}
	return f, nil
}

// selectorText returns the text of a valid selector. As in JMS, a null or blank one selects every
// message; its text is empty.
func selectorText(value any) (text string, err error) {
	switch v := value.(type) {
	case nil:
	case string:
		text = v
	case wire.Symbol:
		text = string(v)
	case []byte: // Python 2 and C++ clients send strings as binary.
		text = string(v)
	default:
		return "", fmt.Errorf("a selector is a string, not %T", v)
	}
	if !utf8.ValidString(text) {
		return "", fmt.Errorf("the selector %.64q is not UTF-8", text)
	}
	if strings.TrimSpace(text) == "" {
		return "", nil
	}
	_, err = predicate.CompileSelector(text)
	return text, err
}

// selectorFilter returns the filter set by which the node asks another end for a selector.
func selectorFilter(selector string) wire.Map {
	return wire.Map{{Key: wire.Symbol("jms-selector"), Value: wire.Described{Descriptor: wire.CodeSelectorFilter, Value: selector}}}
}

func badFilter(text string) *engine.LinkError {
	return &engine.LinkError{Condition: wire.CondInvalidField, Text: text}
}

// apply moves the filter with the given key from ignored to applied, and returns its value.
func (f *filters) apply(key string) (value any, ok bool) {
	for i, entry := range f.ignored {
		if entry.Key == any(wire.Symbol(key)) || entry.Key == any(key) {
			f.applied = append(f.applied, wire.KV{Key: wire.Symbol(key), Value: entry.Value})
			f.ignored = append(f.ignored[:i], f.ignored[i+1:]...)
			return entry.Value, true
		}
	}
	return nil, false
}

// maxLoggedFilters bounds how many filters one log line names.
const maxLoggedFilters = 4

// logIgnored writes one log line if the receiver has asked for filters that the node does not apply.
func (f *filters) logIgnored(r *receiver) {
	if len(f.ignored) == 0 {
		return
	}
	var names []string
	for _, entry := range f.ignored[:min(len(f.ignored), maxLoggedFilters)] {
		name := fmt.Sprintf("%.64s", fmt.Sprint(entry.Key))
		if d, ok := entry.Value.(wire.Described); ok {
			if code, ok := d.Descriptor.(uint64); ok {
				name += fmt.Sprintf(" (0x%016x)", code)
			} else {
				name += fmt.Sprintf(" (%.64s)", fmt.Sprint(d.Descriptor))
			}
		}
		names = append(names, name)
	}
	r.node.log.Warn("unknown filter of a receiver ignored", "address", fmt.Sprintf("%.200s", r.address),
		"origin", r.origin(), "count", len(f.ignored), "filters", strings.Join(names, ", "))
}

// The no-local filter keeps a connection's messages from that connection's own receiver. It is
// turned into a selector on a virtual property that only those messages have:
//
//	"fingerpost:sent-on:<node id>/<connection id>" IS NULL
//
// With this selector, competing consumers, fallback routes, outcomes and the members of a cluster
// need no special handling of no-local.

// sentOnPrefix begins the name of the property.
const sentOnPrefix = "fingerpost:sent-on:"

// encodedTrue is the AMQP encoding of the property's value.
const encodedTrue = "\x41"

// noLocalSelector returns the selector for a receiver of the connection. It returns "" for an address
// whose adapter passes messages on as its own, so that their connection is not known.
func (c *conn) noLocalSelector(address string) string {
	if outlet, _ := c.node.schemeOutlet(address, ""); outlet != nil {
		return ""
	}
	return `"` + sentOnPrefix + c.node.id + "/" + strconv.FormatUint(c.id, 10) + `" IS NULL`
}

// readSentOn returns the encoded value of a sent-on property for a message of the connection. The
// name begins with wire.TypedPrefix.
func (c *conn) readSentOn(name string) string {
	var digits [20]byte
	node, id, _ := strings.Cut(name[len(wire.TypedPrefix+sentOnPrefix):], "/")
	if node == c.node.id && id == string(strconv.AppendUint(digits[:0], c.id, 10)) {
		return encodedTrue
	}
	return wire.EncodedNull
}
