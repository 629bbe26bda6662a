package admin

import "github.com/fingerpost/fingerpost/internal/move/survey"

// maxBacklogRequests bounds the requests that wait for brokers at once. Viewers may send them, and
// must not occupy all workers of the management endpoint.
const maxBacklogRequests = 8

// Brokers asks brokers about their queues. Each method returns in a bounded time.
type Brokers interface {
	Fill([]*survey.Address) // calls SetBacklogs on each
	List(hop string, addresses []string) survey.Listing
	Try(hop string, trials []survey.Trial) []survey.Refusal
}

// FillBacklogs is the part of Survey that asks the brokers, for some addresses of its report.
// It remembers their counts for the warnings of later edits.
func FillBacklogs(c *Core, addresses []*survey.Address) error {
	if err := c.askBrokers(func(b Brokers) { b.Fill(addresses) }); err != nil {
		return err
	}
	for _, a := range addresses {
		for _, b := range a.Backlogs {
			if b.Backlog != nil {
				c.survey.NoteBacklog(a, b.Hop, *b.Backlog, c.options.Now())
			}
		}
	}
	return nil
}

// askBrokers calls ask, if the Core has a node. It refuses if too many requests are waiting.
func (c *Core) askBrokers(ask func(Brokers)) error {
	brokers := c.node().Brokers
	if brokers == nil {
		return nil
	}
	defer c.backlogs.Add(-1)
	if c.backlogs.Add(1) > maxBacklogRequests {
		return refuse(StatusUnavailable, "%d surveys are waiting for brokers already: try again", maxBacklogRequests)
	}
	ask(brokers)
	return nil
}
