package cause

import (
	"reflect"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestEveryRuleIsConsistent(t *testing.T) {
	for c := Released; c < Count; c++ {
		switch r := c.Rule(); {
		case r.State == nil || r.State.Kind == wire.Accepted:
			t.Errorf("cause %d is no failure", c)
		case (r.Reroute || r.Member != "") && r.State.Kind != wire.Released:
			t.Errorf("cause %d sends a copy elsewhere that a hop may have", c)
		case !r.Outage && r.State.Kind != wire.Rejected:
			t.Errorf("cause %d is final, and no rejection", c)
		case r.Letter != NoLetter && r.State.Kind != wire.Rejected && r.LetterText == "":
			t.Errorf("the dead letter of cause %d has no error", c)
		case r.Upstream != 0 && (names[r.Upstream] == "" || r.Upstream.Rule().Outage != r.Outage):
			t.Errorf("cause %d means something else to the previous router", c)
		}
	}
}

func TestWhatAnAnswerMeans(t *testing.T) {
	noRoute := Rejection(wire.CondNotFound, `the address "x" leads to "y", which has no receiver`)
	unavailable := Rejection(wire.CondPreconditionFailed, "")
	unavailable.Error.Info = wire.Map{{Key: wire.Symbol("reason"), Value: wire.Symbol("unavailable")}}
	for name, c := range map[string]struct {
		state *wire.State
		from  Peer
		want  Cause
	}{
		"a client words its rejection like a router":   {noRoute, Other, Rejected},
		"a client uses a router's condition":           {Rejection(CondExpired, ""), Other, Rejected},
		"a client tells a cause":                       {NoRoute.Tell(noRoute), Other, Rejected},
		"a router passes such a rejection on":          {Rejected.Tell(noRoute), Router, Rejected},
		"a router passes a client's cause on":          {Rejected.Tell(NoRoute.Tell(noRoute)), Router, Rejected},
		"a router has no route":                        {NoRoute.Tell(Rejection(wire.CondNotFound, "new words")), Router, NoRouteAhead},
		"the router behind it has none":                {NoRouteAhead.Tell(noRoute), Router, NoRouteAhead},
		"an adapter is full":                           {Rejection(wire.CondResourceLimitExceeded, ""), Router, BackPressure},
		"a router finds a loop":                        {Loop.Tell(Rejection(CondLoop, "")), Router, LoopAhead},
		"a member hands a copy back":                   {Rejection(Late.Rule().Member, ""), Member, Late},
		"a member's receiver uses that condition":      {Rejected.Tell(Rejection(Late.Rule().Member, "")), Member, Rejected},
		"a router's rejection has an empty condition":  {Rejection("", ""), Member, Rejected},
		"a receiver answers modified behind a router":  {Modified.Tell(failed), Router, Modified},
		"a router is in doubt":                         {InDoubt.Tell(failed), Router, Lost},
		"a service is busy":                            {Rejection("com.microsoft:server-busy", ""), Other, BackPressure},
		"RabbitMQ gives no error":                      {rejected, RabbitMQ, BackPressure},
		"another broker gives no error":                {rejected, Other, Rejected},
		"RabbitMQ's queue is unavailable":              {unavailable, RabbitMQ, BackPressure},
		"RabbitMQ's queue is so behind another router": {BackPressure.Tell(unavailable), Router, BackPressure},
	} {
		if got, _ := Read(c.state, c.from); got != c.want {
			t.Errorf("%s: got cause %d, want %d", name, got, c.want)
		}
	}
}

func TestASenderCanTellThatRabbitMQIsFull(t *testing.T) {
	_, passed := Read(rejected, RabbitMQ)
	if got, _ := Read(passed, Other); got != BackPressure {
		t.Errorf("the sender reads the cause %d in %+v", got, passed)
	}
}

func TestASenderGetsTheStateWithoutTheCause(t *testing.T) {
	for _, state := range []*wire.State{Rejection("app:bad", "no"), failed} {
		if _, got := Read(Overdue.Tell(state), Router); !reflect.DeepEqual(got, state) {
			t.Errorf("got %+v, want %+v", got, state)
		}
	}
}
