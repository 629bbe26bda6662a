package deadletter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These message annotations hold the fields of a Note, as strings.
const (
	ReasonKey  = "x-opt-dead-letter-reason"
	AddressKey = "x-opt-dead-letter-address"
	HopKey     = "x-opt-dead-letter-hop"
	RouterKey  = "x-opt-dead-letter-router"
	ErrorKey   = "x-opt-dead-letter-error"
	SourceKey  = "x-opt-dead-letter-source"
)

// maxText bounds, in bytes, each text of a Note.
const maxText = 1 << 10

// Note says why a message is a dead letter. Its texts must hold no password.
type Note struct {
	Reason  string
	Address string // what the message was routed by
	Hop     string // where the copy failed, or empty
	Router  string // the name of the router at which it failed, or empty
	Error   string
	Source  string // the name of the source that has pulled the message, or empty
}

// Annotate returns a section of message annotations, which may be empty, with the note added. It
// returns an error if the section is malformed.
func (n Note) Annotate(section []byte) (_ []byte, err error) {
	for _, a := range [...]struct {
		key, text  string
		isOptional bool
	}{
		{ReasonKey, n.Reason, false},
		{AddressKey, n.Address, false},
		{HopKey, n.Hop, true},
		{RouterKey, n.Router, true},
		{ErrorKey, n.Error, false},
		{SourceKey, n.Source, true},
	} {
		var value []byte // nil removes what the sender may have written
		if a.text != "" || !a.isOptional {
			text := strings.ToValidUTF8(a.text[:min(len(a.text), maxText)], "\uFFFD")
			value = wire.AppendString(nil, []byte(text))
		}
		section, err = wire.AppendMapWithEntry(nil, section, wire.CodeMessageAnnotations, a.key, value)
		if err != nil {
			return nil, err
		}
	}
	return section, nil
}

// A sender that may not understand the outcomes released and modified gets a rejection with one of
// these conditions instead. Such a rejection does not say that the message is at fault.
const (
	CondReleased = wire.Symbol("fingerpost:released")
	CondModified = wire.Symbol("fingerpost:modified")
)

// HopConditionKey is an entry in the info of a reason. It holds the condition with which a hop has refused a link or a login.
const HopConditionKey = wire.Symbol("x-opt-fingerpost-hop-condition")

// AsRejection returns the rejection that stands for the outcome released or modified. The reason's description may be empty.
func AsRejection(kind wire.StateKind, reason *wire.Error) *wire.State {
	why := cmp.Or(reason.Description, "the next hop did not accept it")
	e := &wire.Error{Condition: CondReleased, Description: "the message was not delivered: " + why}
	if _, isRefused := reason.Info.Get(string(HopConditionKey)); !isRefused {
		e.Description += "; send it again later"
	}
	if kind != wire.Released {
		e.Condition = CondModified
		e.Description = "delivery failed or is in doubt: " + why + "; a receiver may have the message, and would get it twice if it is sent again"
	}
	return &wire.State{Kind: wire.Rejected, Error: e}
}

// IsBackPressure reports whether the error of a rejection says that the hop is full or busy, so that
// the message is not at fault. RabbitMQ gives no error for that before release 4.3.
func IsBackPressure(e *wire.Error, isFromRabbitMQ bool) bool {
	if e == nil {
		return isFromRabbitMQ
	}
	if e.Condition == wire.CondResourceLimitExceeded || e.Condition == "com.microsoft:server-busy" {
		return true
	}
	reason, ok := e.Info.Get("reason")
	return ok && isFromRabbitMQ && slices.Contains([]string{"maxlen", "unavailable"}, fmt.Sprint(reason))
}
