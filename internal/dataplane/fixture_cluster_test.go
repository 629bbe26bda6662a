package dataplane_test

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// keyOf derives a member's key from its name.
func keyOf(name string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%*s", ed25519.SeedSize, name))
}

func publicKeyOf(name string) ed25519.PublicKey { return keyOf(name).Public().(ed25519.PublicKey) }

// cluster is routers named a, b, c and so on.
type cluster []*router

func memberName(i int) string { return string(rune('a' + i)) }

// startCluster starts n members with the same routes, and waits until all are connected.
func startCluster(t testing.TB, n int, o dataplane.Options, rows ...string) (c cluster) {
	t.Helper()
	for range n {
		c = append(c, start(t, o, rows...))
	}
	c.introduce()
	return c
}

// list describes the routers as SetMembers takes them.
func (c cluster) list() (members []dataplane.Member) {
	for i, r := range c {
		members = append(members, dataplane.Member{Name: memberName(i), URL: r.url, Key: publicKeyOf(memberName(i)), NodeID: r.node.ID()})
	}
	return members
}

// introduce tells each router of the others, and waits until they are linked.
func (c cluster) introduce() {
	for i, r := range c {
		if err := r.node.SetMembers(memberName(i), keyOf(memberName(i)), c.list()); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, r := range c {
		r.until("every member takes replies", func() bool {
			// A member has a further route for each source that pulls from it.
			return !slices.ContainsFunc(c, func(other *router) bool { return other != r && len(rowsOf(r, "$reply/"+other.node.ID()+"/*")) == 0 })
		})
	}
}

// routesOf returns the distinct patterns, selectors and picks of the routes whose origin has a prefix.
func (r *router) routesOf(origin string) (all []string) {
	for x := range r.table.Snapshot().Routes() {
		if strings.HasPrefix(x.Origin, origin) && !strings.HasPrefix(x.Pattern, "$") {
			all = append(all, fmt.Sprint(x.Pattern, "|", x.Selector, "|", x.Pick, "|", x.Optional))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// awaitAgreement waits until every member has routes to the receivers of the others, and to no more.
func (c cluster) awaitAgreement() {
	for _, r := range c {
		for i, other := range c {
			if other != r {
				r.until("the receivers are known", func() bool { return slices.Equal(r.routesOf("member:"+memberName(i)+"/"), other.routesOf("link:")) })
			}
		}
	}
}

// attachOption changes how a manual client attaches its link.
type attachOption = func(*engine.AttachOptions)

// withCapability adds a capability to a receiver's source.
func withCapability(name wire.Symbol) attachOption {
	return func(o *engine.AttachOptions) { o.Source.Capabilities = append(o.Source.Capabilities, name) }
}

// selecting gives a receiver a selector.
func selecting(selector string) attachOption {
	return func(o *engine.AttachOptions) {
		o.Source.Filter = wire.Map{{Key: wire.Symbol("selector"), Value: wire.Described{Descriptor: wire.SelectorFilter, Value: selector}}}
	}
}

// withNumber returns a message that has n as its body, and as its property "n".
func withNumber(to string, n int) *wire.Message {
	m := text(to, fmt.Sprint(n))
	m.ApplicationProperties = wire.Map{{Key: "n", Value: int64(n)}}
	return m
}
