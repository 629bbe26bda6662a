package brokername

import (
	"fmt"
	"strings"
)

// List is the set of names that a user may use.
type List interface {
	Has(name string) bool
	HasAll(prefix string) bool  // the list has every name with this prefix
	Spells(address string) bool // the list has an entry without wildcards for exactly this address
}

// Limit is a list with its name. The zero value allows everything. The errors of its methods name
// the entry that is missing, and are meant for the client.
type Limit struct {
	List List
	Name string // such as "send"
}

// IsSet reports whether there is anything to check.
func (l Limit) IsSet() bool { return l.List != nil }

// CheckAddress returns an error if a broker could interpret the address as a name that is not on
// the list. It accepts a plain address, which the caller has checked by its own rules, and an
// address that the list contains literally.
func (l Limit) CheckAddress(address string) error {
	if !l.IsSet() || IsPlain(address) {
		return nil
	}
	return l.CheckName("the address", address)
}

// CheckName is CheckAddress for a text that the caller has not checked at all. what describes where
// the text occurs, for the error.
func (l Limit) CheckName(what, address string) error {
	if !l.IsSet() || l.List.Spells(address) {
		return nil
	}
	for prefix, name := range namesIn(address) {
		if entry, isMissing := l.findMissing(prefix, name); isMissing {
			return l.refuse(what, address, entry)
		}
	}
	return nil
}

// findMissing returns the entry that one name needs, if the list lacks it.
func (l Limit) findMissing(prefix, name string) (entry string, isMissing bool) {
	has := func(name string) bool { return l.List.Has(name) || (prefix != "" && l.List.Has(prefix+name)) }
	stem, wildcard := cutWildcard(name)
	switch {
	case wildcard == "":
		return name, !has(name)
	case l.List.Spells(name):
		return "", false
	case !l.List.HasAll(stem) && !l.List.HasAll(prefix+stem):
		return stem + "*", true
	}
	parent := strings.TrimRight(stem, ". ")
	matchesParent := wildcard != "*" && parent != "" // "a.>" and "a.#" match "a" too.
	return parent, matchesParent && !has(parent)
}

// CheckRoutingKey checks a key of RabbitMQ's x-cc, in a message to an address at the broker.
func (l Limit) CheckRoutingKey(address, key string) error {
	other := withRoutingKey(address, key)
	if !l.IsSet() || other == address || l.List.Has(other) {
		return nil
	}
	return l.refuse("the x-cc key", key, other)
}

// CheckSubscription checks the queue that Artemis creates, replaces or deletes for a subscription.
// A global subscription's queue has the link's name, up to "|". Any other queue's name begins with
// the container id, which is the user's own, but Artemis drops whatever precedes a "::".
func (l Limit) CheckSubscription(container, link string, isGlobal bool) error {
	queue := container + "." + link
	if isGlobal {
		name, _, _ := strings.Cut(link, "|")
		if err := l.CheckName("the name of the global subscription", name); err != nil {
			return err
		}
		queue = link
	}
	_, qualified, isQualified := strings.Cut(queue, "::")
	if !isQualified {
		return nil
	}
	name, _, _ := strings.Cut(qualified, "|")
	return l.CheckName(`what follows "::" in the container id or the link's name,`, name)
}

func (l Limit) refuse(what, text, entry string) error {
	return fmt.Errorf("a broker acts on %s %.200q with the router's login: the client needs an entry for %.200q in its %s list",
		what, text, entry, l.Name)
}
