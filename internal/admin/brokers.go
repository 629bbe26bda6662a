package admin

import (
	"encoding/json"
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// A move asks brokers about addresses that the survey may not have: a new broker before its first
// link, and an old one after a restart of the router. Both operations take the argument nodes, a
// JSON list of survey.Node, and give a JSON list with one answer for each.

// SetFeatureSource gives the core a function that says what a broker lacks, in a bounded time.
func SetFeatureSource(c *Core, find func(survey.Place) survey.Features) { c.features.Store(&find) }

// handleBacklog answers with a survey.HopBacklog for each node.
func (c *Core) handleBacklog(caller Caller, a args) (answer, error) {
	nodes, err := c.readNodes(caller, a)
	if err != nil {
		return answer{}, err
	}
	addresses := make([]*survey.Address, len(nodes))
	for i, n := range nodes {
		addresses[i] = &survey.Address{
			Address: n.Name, Receivers: []survey.End{{Hop: n.Hop, Node: n.Address}},
			Backlogs: []survey.HopBacklog{{Hop: n.Hop, Reason: "this router asks no brokers"}},
		}
	}
	if err := c.askForBacklogs(addresses); err != nil {
		return answer{}, err
	}
	backlogs := make([]survey.HopBacklog, len(nodes))
	for i, address := range addresses {
		backlogs[i] = address.Backlogs[0]
	}
	return answerWithJSON(backlogs)
}

// maxFeatureNodes bounds the brokers that one request may connect to, one after the other.
const maxFeatureNodes = 16

// handleFeatures answers with a survey.Features for each node.
func (c *Core) handleFeatures(caller Caller, a args) (answer, error) {
	nodes, err := c.readNodes(caller, a)
	if err != nil {
		return answer{}, err
	}
	if len(nodes) > maxFeatureNodes {
		return answer{}, refuse(StatusTooLarge, "nodes: %d: ask for at most %d at once", len(nodes), maxFeatureNodes)
	}
	features := make([]survey.Features, len(nodes))
	if find := c.features.Load(); find != nil {
		for i, n := range nodes {
			features[i] = (*find)(survey.Place{Hop: n.Hop, Address: n.Address})
		}
	}
	return answerWithJSON(features)
}

func answerWithJSON(answers any) (answer, error) {
	text, err := json.Marshal(answers)
	return answer{status: StatusOK, body: map[string]any{"answers": string(text)}}, err
}

func (c *Core) readNodes(caller Caller, a args) (nodes []survey.Node, err error) {
	text, err := a.required("nodes")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &nodes); err != nil {
		return nil, refuse(StatusBadRequest, "nodes: give a JSON list of objects with name, hop and address: %v", err)
	}
	if caller.Scope == nil {
		return nodes, nil
	}
	return nodes, c.checkNodesInScope(caller, nodes)
}

// checkNodesInScope keeps a scoped operator from having the router connect to a host of its choice,
// or ask about other teams' queues. A node must be in the survey, which every viewer may read, or
// where the operator may lead its name.
func (c *Core) checkNodesInScope(caller Caller, nodes []survey.Node) error {
	report, err := c.gatherSurvey(survey.Query{})
	if err != nil {
		return err
	}
	sites, table := map[string][]survey.Site{}, c.table.Snapshot()
	for _, a := range report.Addresses {
		sites[a.Address] = a.Sites()
	}
	for _, n := range nodes {
		isThere := func(at survey.Site) bool { return at.Hop == n.Hop && slices.Contains(at.Nodes, n.Address) }
		if slices.ContainsFunc(sites[n.Name], isThere) {
			continue
		}
		pattern, _ := routetable.QuotePattern(n.Name)
		route := routetable.NewRoute(pattern, n.URL())
		route.Mode = routetable.ModeLinkStandby
		if _, err := c.plan(caller, Add{Route: route}, table); err != nil {
			return err
		}
	}
	return nil
}
