package backlog

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

var errNotTried = errors.New("it was not tried, since the broker has not answered an earlier link in time")

// Try attaches a link without credit for each trial at a hop, and detaches it again.
func (b Brokers) Try(hop string, trials []survey.Trial) []survey.Refusal {
	refusals := make([]survey.Refusal, len(trials))
	ctx, c, done, err := b.open(hop)
	if err == nil {
		defer done()
	}
	for i, t := range trials {
		switch {
		case c == nil:
		case ctx.Err() != nil:
			err = errNotTried
		default:
			err = c.try(ctx, t)
		}
		refusals[i] = refusalOf(t, err)
	}
	return refusals
}

func (c *client) try(ctx context.Context, t survey.Trial) error {
	capabilities := []wire.Symbol{wire.Symbol(t.Capability)}
	o := engine.AttachOptions{Name: "trial-" + rand.Text(), Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{}}
	if t.IsSender {
		o.Target = &wire.Target{Address: t.Address, Capabilities: capabilities}
	} else {
		o.Role = engine.RoleReceiver
		o.Source = &wire.Source{Address: t.Address, Capabilities: capabilities}
	}
	links, err := c.attachAll(ctx, o)
	if err == nil {
		c.conn.Do(func() { links[0].Detach(nil) })
	}
	return err
}

// refusalOf turns the result of a trial into a Refusal. It is no refusal if a receiver fails
// because the queue has all the consumers that it allows. A carrier attaches after those consumers
// have left.
func refusalOf(t survey.Trial, err error) survey.Refusal {
	condition := conditionOf(err)
	_, isOfLink := errors.AsType[*engine.LinkError](err)
	isBusy := isOfLink && !t.IsSender && !t.MustAttach && condition != wire.CondUnauthorizedAccess && condition != wire.CondNotFound
	if err == nil || isBusy {
		return survey.Refusal{}
	}
	return survey.Refusal{Reason: err.Error(), IsMissing: condition == wire.CondNotFound}
}

// conditionOf returns the condition with which a broker has ended a link or its session, or "".
func conditionOf(err error) wire.Symbol {
	if e, ok := errors.AsType[*engine.LinkError](err); ok {
		return e.Condition
	}
	if e, ok := errors.AsType[*engine.SessionError](err); ok {
		return e.Condition
	}
	return ""
}
