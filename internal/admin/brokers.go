package admin

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// A move asks brokers about addresses that the survey may not have: at a new broker before its
// first link, and at an old broker after a restart of the router. The operations in this file take
// the argument nodes, a JSON list of survey.Node, and return a JSON list of answers.

// handleCaller tells the caller what it may do, and which member of a cluster it has reached.
func (c *Core) handleCaller(caller Caller, _ args) (answer, error) {
	body := map[string]any{"role": caller.Role.String(), "scoped": caller.Scope != nil, "member": ""}
	if c.log != nil {
		body["member"] = c.options.Name
	} else if !c.table.HasState() {
		body["stateless"] = true
	}
	return answer{status: StatusOK, body: body}, nil
}

// handleQueues answers with one survey.Listing, for the hop that all nodes share. A node without a
// name only identifies the hop. A scoped operator sees only the queues that it may route.
func (c *Core) handleQueues(caller Caller, a args) (answer, error) {
	nodes, err := c.readNodes(caller, a)
	if err != nil {
		return answer{}, err
	}
	if len(nodes) == 0 || slices.ContainsFunc(nodes, func(n survey.Node) bool { return n.Hop != nodes[0].Hop }) {
		return answer{}, refuse(StatusBadRequest, "nodes: give one or more of the same hop")
	}
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.Address)
	}
	listing := survey.Listing{Reason: "this router asks no brokers"}
	if err := c.askBrokers(func(b Brokers) { listing = b.List(nodes[0].Hop, addresses) }); err != nil {
		return answer{}, err
	}
	if caller.Scope != nil && listing.IsComplete {
		isHidden := func(address string) bool {
			pattern, _ := routetable.QuotePattern(address)
			return !caller.Scope.Covers(pattern) && !slices.Contains(addresses, address)
		}
		listing.Queues = slices.DeleteFunc(listing.Queues, func(q survey.ListedQueue) bool { return isHidden(q.Address) })
		listing.Diverts = slices.DeleteFunc(listing.Diverts, func(d survey.Divert) bool { return isHidden(d.Address) })
		maps.DeleteFunc(listing.Kinds, func(address string, _ survey.Kind) bool { return isHidden(address) })
	}
	return answerWithJSON("answers", []survey.Listing{listing})
}

// handleTry takes a list of survey.Trial at one hop, and answers with a survey.Refusal for each.
func (c *Core) handleTry(caller Caller, a args) (answer, error) {
	if err := caller.mayAffectAll("TRY"); err != nil { // It may create a queue with the hop's own user.
		return answer{}, err
	}
	text, err := a.required("nodes")
	if err != nil {
		return answer{}, err
	}
	var trials []survey.Trial
	isElsewhere := func(t survey.Trial) bool { return t.Hop != trials[0].Hop }
	if json.Unmarshal([]byte(text), &trials) != nil || len(trials) == 0 || slices.ContainsFunc(trials, isElsewhere) {
		return answer{}, refuse(StatusBadRequest,
			"nodes: give a JSON list of objects with address and capability, and all with the same hop")
	}
	refusals := slices.Repeat([]survey.Refusal{{Reason: "this router asks no brokers"}}, len(trials))
	if err := c.askBrokers(func(b Brokers) { refusals = b.Try(trials[0].Hop, trials) }); err != nil {
		return answer{}, err
	}
	return answerWithJSON("answers", refusals)
}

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
	if err := c.askBrokers(func(b Brokers) { b.Fill(addresses) }); err != nil {
		return answer{}, err
	}
	backlogs := make([]survey.HopBacklog, len(nodes))
	for i, address := range addresses {
		backlogs[i] = address.Backlogs[0]
	}
	return answerWithJSON("answers", backlogs)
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
	for i, n := range nodes {
		features[i] = c.node().FeaturesAt(n)
		if caller.masksLogins() { // Such a caller may not see the configured addresses.
			features[i].DownAddresses = nil
		} else {
			features[i].Server, features[i].Neighbours = c.findNeighbours(n.Hop)
		}
	}
	return answerWithJSON("answers", features)
}

// answerWithJSON returns an answer whose body has one key, with a value as JSON text.
func answerWithJSON(key string, value any) (answer, error) {
	text, err := json.Marshal(value)
	return answer{status: StatusOK, body: map[string]any{key: string(text)}}, err
}

func (c *Core) readNodes(caller Caller, a args) (nodes []survey.Node, err error) {
	text, err := a.required("nodes")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &nodes); err != nil {
		return nil, refuse(StatusBadRequest, "nodes: give a JSON list of objects with name, hop and address: %v", err)
	}
	if caller.Scope == nil && caller.Role >= access.RoleOperator {
		return nodes, nil
	}
	return nodes, c.checkNodesInScope(caller, nodes)
}

// checkNodesInScope keeps a viewer or a scoped operator from making the router connect to a host of
// its choice, or ask about other teams' queues. Each node must meet one of three conditions:
//   - It is in the survey, which every viewer may read.
//   - It is in the caller's scope, at the hop of a link route.
//   - The caller is an operator who may route the node's name there.
func (c *Core) checkNodesInScope(caller Caller, nodes []survey.Node) error {
	report, err := c.gatherSurvey(survey.Query{})
	if err != nil {
		return err
	}
	sites := map[string][]survey.Site{}
	table := c.table.Snapshot()
	for _, a := range report.Addresses {
		sites[a.Address] = a.Sites()
	}
	linked := survey.LinkedHops(table)
	for _, n := range nodes {
		isThere := func(at survey.Site) bool { return at.Hop == n.Hop && slices.Contains(at.Nodes, n.Address) }
		parent, _ := survey.CutQueue(n.Address)
		pattern, _ := routetable.QuotePattern(parent)
		isOwn := n.Address == "" || caller.Scope.Covers(pattern)
		if slices.ContainsFunc(sites[n.Name], isThere) || (isOwn && linked[n.Hop]) {
			continue
		}
		if err := caller.may(access.RoleOperator, "a question to "+routetable.MaskUserinfo(n.Hop)); err != nil {
			return err
		}
		pattern, _ = routetable.QuotePattern(n.Name)
		route := routetable.NewRoute(pattern, n.URL())
		route.Mode = routetable.ModeLinkStandby
		if _, err := c.plan(caller, Add{Route: route}, table); err != nil {
			return err
		}
	}
	return nil
}
