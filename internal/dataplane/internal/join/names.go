package join

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// ParseHub returns the hop of a hub's URL.
func ParseHub(url string) (*routetable.Hop, error) {
	hop, err := routetable.ParseHop(url)
	shown := routetable.MaskUserinfo(url)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the hub's URL %q: %w", shown, err)
	case !hop.IsDialled():
		return nil, fmt.Errorf("the hub's URL %q must begin with amqp:// or amqps://", shown)
	case shown != url:
		return nil, fmt.Errorf("the hub's URL %q has a login: remove that, and give user and password in the hub's entry in hops", shown)
	case hop.HasName:
		return nil, fmt.Errorf("the hub's URL %q must end after its host and port: list the names separately", shown)
	}
	return hop, nil
}

// Names are the names that a site shares with its hub. They are immutable.
type Names struct {
	Entries []string // as they were given, without repeats

	literals  map[string]bool
	wildcards []*pattern.Pattern
}

// ParseNames checks and compiles the entries of a list of names.
func ParseNames(entries []string) (*Names, error) {
	if len(entries) == 0 {
		return nil, errors.New(`a join needs the names that it shares, such as NEWS or "orders/*"`)
	}
	names := &Names{literals: map[string]bool{}}
	isListed := map[string]bool{}
	for _, entry := range entries {
		p, err := compileEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("the name %q cannot be shared: %w", entry, err)
		}
		if isListed[entry] {
			continue
		}
		isListed[entry] = true
		names.Entries = append(names.Entries, entry)
		if name, isLiteral := pattern.LiteralOf(entry); isLiteral {
			names.literals[name] = true
		} else {
			names.wildcards = append(names.wildcards, p)
		}
	}
	return names, nil
}

func compileEntry(entry string) (*pattern.Pattern, error) {
	if entry == "" {
		return nil, errors.New("it is empty: remove it, or the stray comma that has made it")
	}
	if err := routetable.ValidatePattern(entry); err != nil {
		return nil, err
	}
	p, err := pattern.Compile(entry)
	if err != nil {
		return nil, err
	}
	beginnings := slices.Clone(p.Literals)
	for _, form := range p.Forms {
		beginnings = append(beginnings, form.Prefix)
	}
	for _, name := range beginnings {
		if strings.HasPrefix(name, "$") {
			return nil, errors.New("names that begin with $ are the router's own, and replies need no entry")
		}
		if scheme, isReserved := address.ReservedScheme(name); isReserved && scheme+":" != pattern.TopicPrefix {
			return nil, fmt.Errorf("a join carries plain names and topic: names, but none of the scheme %s", scheme)
		}
	}
	return p, nil
}

// Cover reports whether one entry matches all that a receiver's pattern matches.
func (n *Names) Cover(text string) bool {
	if name, isLiteral := pattern.LiteralOf(text); isLiteral && n.literals[name] {
		return true
	}
	p, err := pattern.Compile(text)
	return err == nil && slices.ContainsFunc(n.wildcards, func(entry *pattern.Pattern) bool { return entry.Includes(p) })
}
