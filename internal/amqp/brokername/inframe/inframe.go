package inframe

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	transferDestination = "com.microsoft:transfer-destination-address" // a link property of Service Bus
	copiesKey           = "x-cc"                                       // a message annotation of RabbitMQ
)

// CheckAttach checks the names in a client's attach, other than its address. limit is the list for
// the link's direction, and container the container id that the broker sees.
func CheckAttach(limit brokername.Limit, a *wire.Attach, container string) error {
	switch {
	case !limit.IsSet():
		return nil
	case a.Role == wire.RoleSender:
		return checkTransferDestination(limit, a.Properties)
	}
	asks := func(capability wire.Symbol) bool {
		return slices.Contains(a.DesiredCapabilities, capability) || (a.Source != nil && slices.Contains(a.Source.Capabilities, capability))
	}
	isSubscription := a.Source == nil || a.Source.Durable != 0 || asks("shared") || asks("global")
	if !isSubscription {
		return nil
	}
	return limit.CheckSubscription(container, a.Name, asks("global"))
}

func checkTransferDestination(limit brokername.Limit, properties wire.Map) error {
	for _, kv := range properties { // A key may be there twice.
		if fmt.Sprint(kv.Key) != transferDestination {
			continue
		}
		if err := limit.CheckName("the transfer destination", fmt.Sprint(kv.Value)); err != nil {
			return err
		}
	}
	return nil
}

// Head is what precedes the body of a message.
type Head struct {
	keys    []string // the routing keys in x-cc
	problem error    // why the keys could not be read
}

var (
	errShort = errors.New("the router cannot check this message for x-cc: send less before its body")

	errSections = errors.New("the router cannot check this message for x-cc: send well-formed sections, in the standard's order")
	errKeys     = errors.New("the router cannot check this message's x-cc: write a list of strings")
)

// ReadHead reads a message, or its beginning, up to the body, because RabbitMQ also accepts
// annotations that come after the properties. It allocates only for a message that has x-cc or is
// incomplete.
func ReadHead(payload []byte, isWhole bool) Head {
	var s wire.Sections
	err := wire.ScanMessage(payload, &s)
	if !s.PropertiesComplete {
		bad, _ := errors.AsType[*wire.DecodeError](err)
		switch {
		case !isWhole && (err == nil || (bad != nil && bad.Short)):
			return Head{problem: errShort}
		case err != nil:
			return Head{problem: errSections}
		}
	}
	if !s.MessageAnnotations.Present() {
		return Head{}
	}
	return readKeys(s.MessageAnnotations.Of(payload))
}

func readKeys(annotations []byte) (h Head) {
	var entries wire.Entries
	for entries.Reset(annotations); entries.Next(); {
		if string(entries.Key()) != copiesKey {
			continue
		}
		value, _, _ := wire.ParseValue(entries.Value())
		list, isList := value.(wire.List)
		if !isList {
			return Head{problem: errKeys}
		}
		for _, element := range list {
			key, isString := element.(string)
			if !isString {
				return Head{problem: errKeys}
			}
			h.keys = append(h.keys, key)
		}
	}
	if entries.IsMalformed() {
		return Head{problem: errSections}
	}
	return h
}

// IsShort reports whether more of the message is needed.
func (h Head) IsShort() bool { return h.problem == errShort }

// IsPlain reports whether the message is known to name nothing but its address.
func (h Head) IsPlain() bool { return h.problem == nil && len(h.keys) == 0 }

// Check returns an error unless the list allows every copy that RabbitMQ would make, if the message
// went to an address there.
func (h Head) Check(limit brokername.Limit, address string) error {
	for _, key := range h.keys {
		if err := limit.CheckRoutingKey(address, key); err != nil {
			return err
		}
	}
	return h.problem
}
