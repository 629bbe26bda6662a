package dataplane_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// pullFrom has a site pull each name from a hub, and waits until the hub has routes for them.
func (r *router) pullFrom(hub *router, names ...string) {
	r.t.Helper()
	var sources []dataplane.Source
	for _, name := range names {
		sources = append(sources, dataplane.Source{Name: name, URL: hub.url + "/" + name, To: name, Capabilities: []string{"queue"}})
	}
	if err := r.node.SetSources(sources); err != nil {
		r.t.Fatal(err)
	}
	for _, name := range names {
		hub.until("the site pulls "+name, func() bool { return len(rowsOf(hub, name)) > 0 })
	}
}

// loggingInAt returns the options of a site that logs in at a hub.
func loggingInAt(hub *router, hop dataplane.Hop) dataplane.Options {
	hop.User = "site"
	hop.AllowInsecurePlain = true
	return dataplane.Options{Hops: dataplane.Hops{By: map[string]*dataplane.Hop{hub.url: &hop}}}
}

func TestRepliesReturnFromASiteThatOnlyDialsOut(t *testing.T) {
	logins := accessOf(t, users.User{Name: "site", Send: []string{"other"}, Receive: []string{"NAME"}})
	logins.DistrustLoopback = true
	for _, c := range []struct {
		name                        string
		routersToHub                int
		hubHasLogins, siteHasLogins bool
	}{
		{name: "the caller is at the hub", routersToHub: 1},
		{name: "the caller is at another site", routersToHub: 2},
		{name: "the hub has logins", routersToHub: 1, hubHasLogins: true},
		{name: "the site has logins", routersToHub: 2, siteHasLogins: true},
	} {
		for _, how := range []string{"", "target"} {
			t.Run(fmt.Sprintf("%s, answers by %q", c.name, how), func(t *testing.T) {
				nodes := chain(t, c.routersToHub)
				hub := nodes[len(nodes)-1]
				var o dataplane.Options
				if c.hubHasLogins {
					hub.node.SetAccess(logins)
					o = loggingInAt(hub, dataplane.Hop{Password: "s3cret", HasPassword: true})
				}
				if c.siteHasLogins {
					o.Access = logins
				}
				site := start(t, o)
				service(site, how)
				site.pullFrom(hub, "NAME")
				q := newRequester(nodes[0])
				for i := range 10 {
					q.ask(fmt.Sprint("request ", i))
				}
			})
		}
	}
}

func TestAPulledRequestWaitsForTheRouteOfItsReply(t *testing.T) {
	nodes := chain(t, 2)
	site := start(t, dataplane.Options{})
	worker := site.receiver("NAME", nil)
	site.pullFrom(nodes[1], "NAME")
	requests := nodes[0].send("")
	for i := range 50 {
		id := fmt.Sprintf("%016x", 0x100+i)
		request := text("NAME", "request")
		request.Properties.ReplyTo = "$reply/" + id + "/x"
		requests.put(request, false)
		site.take(worker)
		if len(rowsOf(site, "$reply/"+id)) != 1 {
			t.Fatalf("request %d has arrived before the route of its reply", i)
		}
	}
}

func TestAReplyOutlastsTheSourceThatHadItsRoute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		nodes := chain(t, 2)
		hub, site := nodes[1], start(t, dataplane.Options{})
		site.recv("NAME").accepts()
		site.pullFrom(hub, "NAME")
		caller := nodes[0].recv("", asDynamic).accepts()
		request := text("NAME", "request")
		request.Properties.ReplyTo = caller.source.Address
		nodes[0].send("").mustSend(request, "accepted")

		site.pullFrom(hub, "NAME", "OTHER") // The newest connection gets the routes.
		pass(time.Second)
		site.pullFrom(hub, "NAME")
		pass(time.Second)
		site.send("").mustSend(text(caller.source.Address, "reply"), "accepted")
		caller.message(0)
	})
}

// briefPasswords is a TokenSource whose tokens are the password of people, and are due after 2 s.
type briefPasswords struct{ briefTokens }

func (x briefPasswords) Token(ctx context.Context, at time.Time) (amqp.Token, error) {
	token, err := x.briefTokens.Token(ctx, at)
	token.Password = "s3cret"
	return token, err
}

func TestAReplyOutlastsTheRenewalOfItsSource(t *testing.T) {
	simulated(t, func(t *testing.T) {
		nodes := chain(t, 2)
		hub := nodes[1]
		hub.node.SetAccess(accessOf(t, users.User{Name: "site"}))
		site := start(t, loggingInAt(hub, dataplane.Hop{Tokens: briefPasswords{}}))
		site.recv("NAME").accepts()
		site.pullFrom(hub, "NAME")
		caller := nodes[0].recv("", asDynamic).accepts()
		request := text("NAME", "request")
		request.Properties.ReplyTo = caller.source.Address
		nodes[0].send("").mustSend(request, "accepted")

		before := rowsOf(site, "$reply/")
		pass(3 * time.Second)
		if rows := rowsOf(site, "$reply/"); slices.Equal(rows, before) {
			t.Fatalf("the connection was not renewed: got the routes %q", rows)
		}
		site.send("").mustSend(text(caller.source.Address, "reply"), "accepted")
		caller.message(0)
	})
}

// A router that does not ask may refuse the link, and would count that as a denied access.
func TestARouterThatDoesNotAskGetsNoReplyLink(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := start(t, dataplane.Options{})
		if _, err := hub.dialAs(aNode, "").NewReceiver(within(t), "NAME", nil); err != nil {
			t.Fatal(err)
		}
		client := hub.recv("NAME", func(o *engine.AttachOptions) { o.Desired = append(o.Desired, "fingerpost:returns-replies") })
		client.credit(1)
		pass(time.Second)
		if links := hub.node.Links(); len(links) != 2 {
			t.Errorf("got the links %+v, want only the two receivers", links)
		}
	})
}
