package api

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/web/addressmap"
	"github.com/fingerpost/fingerpost/routetable"
)

// showAddresses answers with one page of the survey, and the moves that are under way.
func (c *call) showAddresses() error {
	offset, limit, err := c.page()
	if err != nil {
		return err
	}
	countsAll, err := c.arguments.Flag("backlog")
	if err != nil {
		return err
	}
	// The snapshot is taken before the survey, so that the surveyed links already reflect this
	// table.
	table := c.core.Table().Snapshot()
	report, err := admin.Survey(c.core, c.caller, survey.Query{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(report.Members, func(m survey.Member) bool { return !m.Answered }) {
		c.began = time.Now() // Waiting does not count toward Server-Timing.
	}
	var moves, finished []move.Status
	if table.HasLinkRoutes() || table.HasStandbyRoutes() {
		moves = move.UnderWay(report, table)
	}
	if len(moves) > 0 {
		finished = move.Finished(table)
	}
	m := addressmap.New(report, moves, finished)
	m.Select(addressmap.Filter{Address: c.text("address"), Hop: c.text("hop"), Step: move.Step(c.text("step")), Search: c.text("search")})
	total := len(m.Addresses)
	end := min(offset+limit, total)
	m.Addresses = m.Addresses[min(offset, total):end]
	c.addBacklogs(m.Addresses, report, table, countsAll)
	return c.replyPage(m, end, total)
}

// addBacklogs asks the brokers for the backlogs of the addresses on a page that are moving or were
// requested by name. With countsAll, it asks for every address on the page.
func (c *call) addBacklogs(page []*addressmap.Address, report *survey.Report, table *routetable.Snapshot, countsAll bool) {
	var counted []*survey.Address
	moving := map[string]*addressmap.Address{}
	for _, a := range page {
		name := a.Address.Address
		if a.Move != nil && a.Move.Step != move.Done {
			moving[name] = a
		}
		if countsAll || moving[name] != nil || name == c.text("address") {
			counted = append(counted, a.Address)
		}
	}
	ahead := unseenAtNewBroker(moving, table)
	if countsAll {
		ahead = append(ahead, carriedToNewBroker(page, table)...)
	}
	askedAt := time.Now()
	// If too many requests are asking for backlogs, the page has no counts.
	if len(counted) == 0 || admin.FillBacklogs(c.core, slices.Concat(counted, ahead)) != nil {
		return
	}
	c.began = c.began.Add(time.Since(askedAt))
	if len(moving) > 0 {
		for _, s := range move.UnderWay(report, table) {
			if a := moving[s.Address]; a != nil {
				a.Move = &s
			}
		}
	}
	for _, x := range ahead {
		a := page[slices.IndexFunc(page, func(a *addressmap.Address) bool { return a.Address.Address == x.Address })]
		a.Backlogs = append(a.Backlogs, x.Backlogs...)
	}
}

// unseenAtNewBroker returns the queues at the new broker that may hold messages but are missing
// from the survey. Their senders have not reconnected since the router restarted.
func unseenAtNewBroker(moving map[string]*addressmap.Address, table *routetable.Snapshot) (all []*survey.Address) {
	if len(moving) == 0 {
		return nil
	}
	for _, begun := range move.Begun(table) {
		a := moving[begun.Name]
		isNew := func(at survey.Site) bool { return at.Hop == begun.To.Hop }
		if a != nil && a.Move.Step != move.Check && begun.HoldsMessages() && !slices.ContainsFunc(a.Sites(), isNew) {
			all = append(all, &survey.Address{
				Address: begun.Name,
				Kind:    begun.Kind,
				Senders: []survey.End{{Hop: begun.To.Hop, Node: begun.To.Address}},
			})
		}
	}
	return all
}

// carriedToNewBroker returns the queues whose move is done, and which only their carriers have used
// at the new broker. The survey does not see carriers.
func carriedToNewBroker(page []*addressmap.Address, table *routetable.Snapshot) (all []*survey.Address) {
	links := pick.LinksOf(table)
	for _, a := range page {
		if a.Move == nil || a.Move.Step != move.Done || a.Move.Kind != survey.Queue {
			continue
		}
		name := a.Address.Address
		places := links.Lead(pick.Link{Address: name, Name: name}).Places
		isNew := func(at survey.Site) bool { return at.Hop == a.Move.To }
		if len(places) > 0 && !slices.ContainsFunc(a.Sites(), isNew) {
			all = append(all, &survey.Address{
				Address: name,
				Kind:    survey.Queue,
				Senders: []survey.End{{Hop: a.Move.To, Node: places[0].Address}},
			})
		}
	}
	return all
}
