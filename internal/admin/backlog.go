package admin

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// maxBacklogRequests bounds the requests that wait for brokers at once. Viewers may send them, and
// must not occupy all workers of the management endpoint.
const maxBacklogRequests = 8

// backlogSource asks brokers for the backlogs of surveyed addresses.
type backlogSource struct {
	fill    atomic.Pointer[func([]*survey.Address)]
	waiting atomic.Int32 // counts the calls of fill that have not returned
}

// SetBacklogSource gives the survey a function that calls SetBacklogs on each address, in a bounded time.
func SetBacklogSource(c *Core, fill func([]*survey.Address)) { c.backlogs.fill.Store(&fill) }

// FillBacklogs is the part of Survey that asks the brokers, for some addresses of its report.
func FillBacklogs(c *Core, addresses []*survey.Address) error { return c.fillBacklogs(addresses) }

// fillBacklogs asks the brokers, and remembers their counts for the warnings of later edits.
func (c *Core) fillBacklogs(addresses []*survey.Address) error {
	if err := c.askForBacklogs(addresses); err != nil {
		return err
	}
	for _, a := range addresses {
		for _, b := range a.Backlogs {
			if b.Backlog != nil {
				c.survey.NoteBacklog(a, b.Hop, *b.Backlog, c.o.Now())
			}
		}
	}
	return nil
}

func (c *Core) askForBacklogs(addresses []*survey.Address) error {
	fill := c.backlogs.fill.Load()
	if fill == nil {
		return nil
	}
	defer c.backlogs.waiting.Add(-1)
	if c.backlogs.waiting.Add(1) > maxBacklogRequests {
		return refuse(StatusUnavailable, "%d surveys are waiting for brokers already: try again", maxBacklogRequests)
	}
	(*fill)(addresses)
	return nil
}
