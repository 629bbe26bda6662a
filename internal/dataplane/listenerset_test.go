package dataplane_test

import (
	"net"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// refusalOf connects a client, and returns the error that keeps it from beginning a session.
func refusalOf(r *router, o *amqp.ConnOptions) error {
	c, err := amqp.Dial(within(r.t), r.url, o)
	if err != nil {
		return err
	}
	r.t.Cleanup(func() { c.Close() })
	if _, err = c.NewSession(within(r.t), nil); err != nil {
		<-c.Done()
		return c.Err()
	}
	return nil
}

func TestAClientBeyondTheLimitOfItsHostIsToldSo(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{ConnectionsPerHost: 1}}})
	r.accepting("orders")
	if err := refusalOf(r, nil); conditionOf(err) != "amqp:resource-limit-exceeded" {
		t.Errorf("a client too many: %v", err)
	}
}

func TestMembersAreExemptFromTheLimitsOfConnections(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]dataplane.Limits{"in all": {Connections: 2}, "of a host": {ConnectionsPerHost: 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{start(t, dataplane.Options{Access: dataplane.Access{Limits: limits}}), start(t, patient), start(t, patient)}
			full := c[0]
			if err := full.node.SetMembers("a", keyOf("a"), c.list()); err != nil {
				t.Fatal(err)
			}
			full.accepting("orders")
			second, err := amqp.Dial(within(t), full.url, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer second.Close()
			c.introduce()
			c.awaitAgreement()
			if got := c[1].verdict(c[1].sender("orders"), message("", "x")); got != "Accepted" {
				t.Errorf("a message for the full member: %s", got)
			}
			if got := full.counter("connectionsRefused"); got != 0 {
				t.Errorf("%d members count as refused", got)
			}

			for _, o := range []*amqp.ConnOptions{nil, {SASLType: amqp.SASLTypeAnonymous()}} {
				if err := refusalOf(full, o); conditionOf(err) != "amqp:resource-limit-exceeded" {
					t.Errorf("a client too many: %v", err)
				}
			}
			full.until("both are counted and gone", func() bool { return full.counter("connectionsRefused") == 2 && full.node.Sockets() == 4 })

			second.Close()
			full.until("a client has left", func() bool { return full.node.Sockets() == 3 })
			if err := refusalOf(full, nil); err != nil {
				t.Errorf("the members take the place of a client: %v", err)
			}
		})
	}
}

func TestTheSocketsOfAMemberStayBounded(t *testing.T) {
	t.Parallel()
	const limit, toBeRefused, forMembers, storm = 2, 8, 2, 40
	c := startCluster(t, 2, dataplane.Options{Access: dataplane.Access{Limits: dataplane.Limits{Connections: limit}}})
	for range storm {
		nc, err := net.Dial("tcp", c[0].hop)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	const most = limit + toBeRefused + forMembers
	c[0].until("the excess is closed", func() bool { return c[0].counter("connectionsRefused") >= storm+1-most })
	if got := c[0].node.Sockets(); got > most {
		t.Errorf("%d sockets are open, want at most %d", got, most)
	}
}
