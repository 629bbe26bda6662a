package admin

import (
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Node is what a Core asks of the node that it manages. Without a node, the interfaces are nil, and the
// functions report nothing.
type Node struct {
	Traffic  TrafficSource
	Observer RouteObserver
	Canary   CanaryNode
	Passed   PassedLinks
	Brokers  Brokers
	Workers  Workers

	Recent     func() []SeenAddress                                    // of recent messages, in no order
	Census     func() *survey.Census                                   // what the passed links are doing
	FeaturesAt func(survey.Node) survey.Features                       // what a broker lacks; returns in a bounded time
	ClientsAt  func(hop string, closing survey.Closing) survey.Clients // also closes those that closing selects

	// Edits and their dry runs call these.
	PreviewLinks  func(LinkEdit) (moving int, warnings []string)
	WarnOfEdit    func(before, after *routetable.Snapshot, patterns []string) []string // whose messages now wait
	CheckTable    func(*routetable.Snapshot) []string                                  // how the table does not fit the configuration
	WarnOfLinkHop func(*routetable.Hop) string                                         // "" if a link route may lead there
	RefusesLogin  func(*routetable.Hop) bool                                           // whether the hop is never dialled, because of the login in its URL
}

func noNode() Node {
	return Node{
		Recent:        func() []SeenAddress { return nil },
		Census:        survey.NewCensus,
		FeaturesAt:    func(survey.Node) survey.Features { return survey.Features{} },
		ClientsAt:     func(string, survey.Closing) survey.Clients { return survey.Clients{} },
		PreviewLinks:  func(LinkEdit) (int, []string) { return 0, nil },
		WarnOfEdit:    func(_, _ *routetable.Snapshot, _ []string) []string { return nil },
		CheckTable:    func(*routetable.Snapshot) []string { return nil },
		WarnOfLinkHop: func(*routetable.Hop) string { return "" },
		RefusesLogin:  func(*routetable.Hop) bool { return false },
	}
}

// SetNode gives the Core its node. No function of n may be nil.
func SetNode(c *Core, n Node) {
	c.managed.Store(&n)
	if n.Canary != nil {
		AnswerMembers(c, canarySubject, c.readCanaryHere)
	}
}

// NodeOf returns the Core's node.
func NodeOf(c *Core) Node { return *c.node() }

func (c *Core) node() *Node { return c.managed.Load() }
