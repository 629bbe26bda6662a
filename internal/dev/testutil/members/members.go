package members

import (
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/adapter/memberlinks"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Cluster is a list of members. The zero value has none.
type Cluster struct{ members []*member }

type member struct {
	dataplane.Member
	key   ed25519.PrivateKey
	node  *dataplane.Node
	links *memberlinks.Links
}

// Add makes a node a member, replacing any earlier member of that name. The node must not be
// listening yet.
func (c *Cluster) Add(t testing.TB, node *dataplane.Node, o memberlinks.Options) *memberlinks.Links {
	t.Helper()
	m := &member{node: node, links: memberlinks.New(o)}
	node.SetMemberStreams(m.links)
	address, err := node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m.Member = dataplane.Member{Name: o.Self, URL: "amqp://" + address.String(), NodeID: node.ID()}
	m.Key, m.key, _ = ed25519.GenerateKey(nil)
	c.members = append(c.without(o.Self), m)
	c.announce(t)
	return m.links
}

// Remove removes a member from the other members' lists.
func (c *Cluster) Remove(t testing.TB, name string) {
	c.members = c.without(name)
	c.announce(t)
}

func (c *Cluster) without(name string) []*member {
	return slices.DeleteFunc(c.members, func(m *member) bool { return m.Name == name })
}

func (c *Cluster) announce(t testing.TB) {
	var list []dataplane.Member
	for _, m := range c.members {
		list = append(list, m.Member)
	}
	for _, m := range c.members {
		m.links.SetMembers(list)
		if err := m.node.SetMembers(m.Name, m.key, list); err != nil {
			t.Fatal(err)
		}
	}
}

// IsLinked reports whether each member has its links to all others.
func (c *Cluster) IsLinked() bool {
	isMissing := func(s memberlinks.State) bool { return s.Problem != nil }
	return !slices.ContainsFunc(c.members, func(m *member) bool {
		states := m.links.States()
		return len(states) != len(c.members)-1 || slices.ContainsFunc(states, isMissing)
	})
}
