package dataplane_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// releasesBad releases the messages whose body begins with "bad", and then fails.
func releasesBad(how failure) brokerScript {
	script := failsOnBad(how)
	script.releases = true
	return script
}

// belatedly fails after the frames before it have been written.
func belatedly(how failure) failure {
	return func(c *amqp.Conn, l *engine.Link) {
		time.AfterFunc(30*time.Millisecond, func() { c.Do(func() { how(c, l) }) })
	}
}

// outcomeBeside returns the outcome of a message, while another sender keeps sending good ones.
func (r *router) outcomeBeside(m *wire.Message) string {
	s, other := r.send("JOBS"), r.send("JOBS")
	x := s.put(m, false)
	r.until("it has its outcome", func() (done bool) {
		other.wantAccepted(other.put(text("", "good"), false))
		s.conn.Do(func() { done = x.answers > 0 })
		return done
	})
	return s.outcome(x)
}

// The clock is simulated, because the error must follow the release within its grace period.
func TestAMessageThatIsReleasedBeforeAnErrorBreaksTheSharedLinkOnce(t *testing.T) {
	for name, c := range map[string]struct {
		how     failure
		size    int
		standby bool
	}{
		"the link ends":       {how: endsLink(wire.CondInvalidField)},
		"the link ends later": {how: belatedly(endsLink(wire.CondInvalidField))},
		"the session ends":    {how: endsSession(wire.CondInvalidField)},
		"the connection ends": {how: endsConnection(wire.CondInvalidField, "no")},
		"it is large":         {how: endsLink(wire.CondInvalidField), size: 3 * mib / 2},
		"it has a standby":    {how: endsLink(wire.CondInvalidField), standby: true},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startBroker(t, releasesBad(c.how))
			r := start(t, dataplane.Options{Name: "r"})
			r.rows(row{"JOBS", b.url + "/q", pick(routetable.PickFirst)})
			if c.standby {
				r.rows(row{"JOBS", b.url + "/standby", pick(routetable.PickFirst)})
			}
			if got := r.outcomeBeside(text("", "bad"+strings.Repeat(" ", c.size))); got != "rejected amqp:invalid-field" {
				t.Errorf("got %s, want rejected amqp:invalid-field", got)
			}
			b.do(func() {
				shared := slices.DeleteFunc(slices.Clone(b.links), func(x grant) bool {
					return x.conn.Engine.Remote().ContainerID != "r" || x.link.Context.(*brokerLink).target != "q"
				})
				if len(shared) > 2 {
					t.Errorf("the shared link was attached %d times", len(shared))
				}
			})
		})
	}
}

func TestAReleaseWithoutAnErrorIsNoReasonForQuarantine(t *testing.T) {
	if rerunSimulated(t, TestAReleaseWithoutAnErrorIsNoReasonForQuarantine) {
		return
	}
	b := startBroker(t, releasesBad(func(*amqp.Conn, *engine.Link) {}))
	s := start(t, dataplane.Options{DeliveryTimeout: 500 * time.Millisecond}, "JOBS --> "+b.url+"/q").send("JOBS")
	if got := s.outcome(s.put(text("", "bad"), false)); got != "released" {
		t.Errorf("got %s, want released", got)
	}
	b.do(func() {
		if len(b.ids) != 1 {
			t.Errorf("connections: %q", b.ids)
		}
	})
}

// RabbitMQ does this when the link's exchange has been deleted.
func TestAMessageThatIsReleasedAtTheStartOfAnOutageGoesToTheStandby(t *testing.T) {
	t.Parallel()
	deleted := false
	first, standby := startBroker(t, brokerScript{
		releases: true,
		fails:    func(*wire.Message) failure { deleted = true; return endsLink(wire.CondNotFound) },
		refuses: func(*wire.Target) *engine.LinkError {
			if deleted {
				return &engine.LinkError{Condition: wire.CondNotFound}
			}
			return nil
		},
	}), startBroker(t, brokerScript{})
	r := start(t, dataplane.Options{})
	r.rows(row{"JOBS", first.url + "/q", pick(routetable.PickFirst)}, row{"JOBS", standby.url + "/q", pick(routetable.PickFirst)})
	s := r.send("JOBS")
	s.wantAccepted(s.put(text("", "good"), false))
}

func TestAMessageThatIsDeniedAccess(t *testing.T) {
	from := func(user string) *wire.Message {
		m := text("", "bad")
		m.Properties = &wire.Properties{UserID: []byte(user)}
		return m
	}
	for name, c := range map[string]struct {
		m      *wire.Message
		beside bool
		want   string
	}{
		"is rejected for another user's id":        {from("mallory"), true, "rejected amqp:unauthorized-access"},
		"is rejected for that even if it is alone": {from("mallory"), false, "rejected amqp:unauthorized-access"},
		"is not blamed for the login's own id":     {from("carrot"), true, "modified failed"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startBroker(t, failsOnBad(endsLink(wire.CondUnauthorizedAccess)))
			o := b.settings(dataplane.Hop{User: "carrot"})
			o.DeliveryTimeout = time.Second
			r := start(t, o, "JOBS --> "+b.url+"/q")
			var got string
			if s := r.send("JOBS"); c.beside {
				got = r.outcomeBeside(c.m)
			} else {
				got = s.outcome(s.put(c.m, false))
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
