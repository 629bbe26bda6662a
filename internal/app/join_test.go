package app_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/app"
)

func TestTheCheckFindsTheMistakesOfAJoin(t *testing.T) {
	t.Parallel()
	const (
		onLoopback = "listeners: [{url: 'amqp://127.0.0.1:5672'}]\n"
		everywhere = "listeners: [{url: 'amqp://0.0.0.0:5672'}]\n"
		withRembus = "listeners: [{url: 'rembus+ws://127.0.0.1:8338'}]\n"
	)
	joining := func(url string) string { return "join: {url: '" + url + "', names: [NEWS]}\n" }
	sharing := func(names string) string { return "join: {url: 'amqp://hub', names: " + names + "}\n" }
	for _, c := range []struct {
		name, config string
		want         []string // a part of each error, in order
	}{
		{"names, patterns and topics pass", sharing(`[NEWS, "orders/*", "glob:{a,b}", "topic:**", "*"]`), nil},
		{"one name stands for a list", sharing("NEWS"), nil},
		{"an empty section", "join: {}", []string{"join: it is empty: set url"}},
		{"no names", "join: {url: 'amqp://hub'}", []string{"line 1: column 13: join.url: the site shares no name"}},
		{"an empty list", sharing("[]"), []string{"the site shares no name"}},
		{"no hub", "join: {names: [NEWS]}", []string{"line 1: column 15: join.names: there is no hub"}},
		{"a URL with a path", joining("amqp://hub/NEWS"), []string{"join.url: "}},
		{"a URL with a login", joining("amqp://east:secret@hub"), []string{"join.url: "}},
		{"another scheme", joining("https://hub"), []string{"join.url: a site reaches its hub by AMQP"}},
		{"a WebSocket", joining("wss://hub/amqp"), []string{"in the dial of"}},
		{
			"each bad name has its place", sharing(`[NEWS, "glob:[", "rpc:add", $management, ""]`),
			[]string{"join.names[1]: ", "join.names[2]: ", "join.names[3]: ", "join.names[4]: "},
		},
		{"a topic beside Rembus", withRembus + sharing(`[NEWS, "topic:prices"]`), []string{`join.names[1]: "topic:prices" is a topic`}},
		{"plain names beside Rembus pass", withRembus + sharing(`["*", topical]`), nil},
		{"its own listener", onLoopback + joining("amqp://127.0.0.1:5672"), []string{"is this router"}},
		{"its own listener, written otherwise", onLoopback + joining("amqp://LOCALHOST"), []string{"is this router"}},
		{"its own listener on every address", everywhere + joining("amqp://127.0.0.2"), []string{"is this router"}},
		{"another port passes", onLoopback + joining("amqp://127.0.0.1:5673"), nil},
		{"another loopback address passes", onLoopback + joining("amqp://127.0.0.2"), nil},
		{"another host passes", everywhere + joining("amqp://hub.example"), nil},
		{
			"its own advertised address",
			everywhere + joining("amqp://a.example") + "state: state\ncluster: {name: east, advertise: 'amqp://a.example:5672'}",
			[]string{"is this router"},
		},
		{
			"a hop that dials the router itself",
			onLoopback + joining("amqp://hub") + "hops: [{url: 'amqp://hub', failover: ['amqp://localhost']}]",
			[]string{"amqp://localhost is this router"},
		},
		{
			"a hop that dials elsewhere passes",
			onLoopback + joining("amqp://localhost") + "hops: [{url: 'amqp://localhost', dial: 'amqp://hub'}]", nil,
		},
		{
			"the loopback of a proxy passes",
			onLoopback + joining("amqp://localhost") + "hops: [{url: 'amqp://localhost', proxy: 'http://proxy:3128'}]", nil,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			config, err := app.ReadConfig(newStoreSite(t).write("router.yaml", c.config))
			if err == nil {
				err = app.Check(config)
			}
			var got []error
			if err != nil {
				got = app.Each(err)
			}
			if len(got) != len(c.want) {
				t.Fatalf("got %v, want %q", err, c.want)
			}
			for i, want := range c.want {
				if text := got[i].Error(); !strings.Contains(text, want) || strings.Contains(text, "secret") {
					t.Errorf("got %q, want %q", text, want)
				}
				t.Log(got[i])
			}
		})
	}
}

func TestNamesInOneEntryOfAJoinGetAWarning(t *testing.T) {
	t.Parallel()
	for names, want := range map[string]bool{"NEWS, orders": true, "[NEWS, orders]": false, "'glob:{a,b}'": false} {
		config, err := app.ReadConfig(newStoreSite(t).write("router.yaml", "join:\n  url: amqp://hub\n  names: "+names))
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		app.Warn(config, slog.New(slog.NewTextHandler(&log, nil)))
		if strings.Contains(log.String(), "as one name") != want {
			t.Errorf("with %s, the log has %q", names, log.String())
		}
	}
}

func TestASiteJoinsAtItsStartAndNotAtAReload(t *testing.T) {
	t.Parallel()
	hub := newStoreSite(t).open(withAMQP)
	hub.routectl(0, "add", "NEWS", "null")
	hub.routectl(0, "add", "orders", "null")
	sharing := func(names string) string {
		return withAMQP + "limits: {routeWait: 0s}\njoin: {url: 'amqp://" + hub.at["amqp"] + "', names: " + names + "}"
	}
	site := newStoreSite(t).open(sharing("[NEWS]"))
	site.wantParts(site.routectl(0, "send", "NEWS", "listed"), "accepted")

	site.write("router.yaml", sharing("[NEWS, orders]"))
	if err := site.app.Reload(); err != nil {
		t.Fatal(err)
	}
	_, status := site.run("status")
	site.wantParts(status, "a reload cannot change join.names")
	if _, sent := site.run("send", "orders", "not listed"); !strings.Contains(sent, "amqp:not-found") {
		t.Errorf("a name that only the reload has listed: %s", sent)
	}
}
