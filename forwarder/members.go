package forwarder

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Member is a router of a cluster.
type Member struct {
	Name string // unique in the cluster
	URL  string // where the other members reach it: amqp://host:port or amqps://host:port
}

// minSecretBytes is the length of the shortest secret. A recorded proof lets a shorter one be guessed.
const minSecretBytes = 16

// membership is what SetMembers was last given. It is immutable.
type membership struct {
	self   string
	secret []byte
	others map[string]*routetable.Hop // by name
}

// SetMembers makes the node a member of a cluster with one address space. self is the node's name in
// the cluster, and secret is what all members share: at least 16 random bytes. The list may include
// the node itself. SetMembers may be called again whenever one of them changes, and does not block.
//
// A member with an invalid URL is left out and reported in the error; the others take effect.
func (n *Node) SetMembers(self string, secret []byte, members []Member) error {
	if self == "" || len(secret) < minSecretBytes {
		return fmt.Errorf("set members: a member needs a name, and a secret of at least %d bytes", minSecretBytes)
	}
	m := &membership{self: self, secret: slices.Clone(secret), others: map[string]*routetable.Hop{}}
	var problems []error
	for _, x := range members {
		if x.Name == self {
			continue
		}
		hop, err := routetable.ParseHop(x.URL)
		if err != nil || hop.Scheme != "amqp" && hop.Scheme != "amqps" || x.Name == "" {
			problems = append(problems, fmt.Errorf("member %q: %q is not an address like amqp://host:5672", x.Name, routetable.MaskUserinfo(x.URL)))
			continue
		}
		m.others[x.Name] = hop
	}
	n.membership.Store(m)
	return errors.Join(problems...)
}
