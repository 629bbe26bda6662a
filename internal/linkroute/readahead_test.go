package linkroute_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
)

// Messages are published for one and a half lives of a token, and the receiver settles one every 400 ms.
func TestARenewalKeepsTheSubscriptionOfASlowConsumer(t *testing.T) {
	const step = 200 * time.Millisecond
	cases := map[string]struct {
		capabilities []string
		credit       int
		burst        int           // is published in place of a message at each step
		beginsAt     time.Duration // the receiver settles nothing before
		areEqual     bool
		releases     bool // the receiver releases every seventh delivery
		maxUnsettled int
		pause        time.Duration
		padding      int   // bytes of each message
		othersUse    int64 // bytes of memory, for some time after the first renewal
	}{
		"an undeclared topic":                    {credit: 3},
		"a backlog that the client has":          {credit: 1000},
		"a receiver that stalls":                 {credit: 3, beginsAt: 2 * tokenLife},
		"a receiver that releases":               {credit: 3, releases: true},
		"a declared topic of equal messages":     {credit: 3, capabilities: []string{"topic"}, areEqual: true},
		"a declared topic that has gone silent":  {credit: 3, capabilities: []string{"topic"}, burst: 200},
		"a broker that limits what is unsettled": {credit: 3, capabilities: []string{"topic"}, burst: 200, maxUnsettled: 80, releases: true},
		"a network that pauses":                  {credit: 3, capabilities: []string{"topic"}, burst: 200, pause: 5 * time.Second},
		"a backlog beyond the memory":            {credit: 3, capabilities: []string{"topic"}, burst: 200, padding: 30_000, beginsAt: tokenLife, releases: true},
		"a prefetch beyond the memory":           {credit: 150, capabilities: []string{"topic"}, burst: 200, padding: 30_000, beginsAt: tokenLife, releases: true},
		"memory that others use up":              {credit: 50, capabilities: []string{"topic"}, burst: 60, padding: 30_000, beginsAt: tokenLife, othersUse: 12 << 20},
	}
	for name, c := range cases {
		for _, way := range []string{"passed link", "source"} {
			t.Run(way+"/"+name, func(t *testing.T) {
				scene(t, func(w *world) {
					b := &mute{isTopic: true, maxUnsettled: c.maxUnsettled, pause: c.pause}
					in := w.receiveFrom(b, way == "source", c.capabilities...)
					pass(time.Second)
					var sent, got, texts []string
					var unsettled []uint32
					padding := strings.Repeat("x", c.padding)
					for i := 0; i == 0 || len(got) < len(sent) && i < 1000; i++ {
						at := time.Duration(i) * step
						w.node.Budget().Account("other").Add(map[time.Duration]int64{13 * time.Second: c.othersUse, 16 * time.Second: -c.othersUse}[at])
						for len(sent) < c.burst || c.burst == 0 && len(sent) <= i && at < 3*tokenLife/2 {
							sent = append(sent, map[bool]string{false: fmt.Sprintf("%03d", len(sent)), true: "same"}[c.areEqual])
							b.publish(sent[len(sent)-1] + padding)
						}
						for f, ok := in.next(0); ok; f, ok = in.next(0) {
							if transfer, isTransfer := f.body.(*wire.Transfer); isTransfer {
								var m wire.Message
								w.equal("the error", m.Parse(f.payload), nil)
								texts, unsettled, in.count = append(texts, strings.TrimSuffix(string(m.Data[0]), padding)), append(unsettled, transfer.DeliveryID), in.count+1
							} else if _, isFlow := f.body.(*wire.Flow); !isFlow {
								w.Fatalf("got %s", f)
							}
						}
						if i%2 == 0 && at >= c.beginsAt && len(unsettled) > 0 {
							if c.releases && unsettled[0]%7 == 0 {
								in.settle(unsettled[0], released)
							} else {
								in.settle(unsettled[0], accepted)
								got = append(got, texts[0])
							}
							texts, unsettled = texts[1:], unsettled[1:]
						}
						in.grant(uint32(c.credit - len(unsettled)))
						pass(step)
					}
					if c.releases {
						slices.Sort(got)
					}
					w.equal("what was accepted", got, sent)
					w.equal("what is left", len(unsettled), 0)
					if way == "source" { // A passed link's old subscription lingers.
						w.equal("the number of expired logins", b.expiredLogins(), 0)
					}
					pass(time.Second)
					w.equal("the bytes in the spool", w.node.Counters()["spoolBytes"], uint64(0))
				}, func(_ *world, o *forwarder.Options, _ *forwarder.ListenOptions) { o.Memory = memory.MinLimit })
			})
		}
	}
}

type logText struct {
	sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.text.Write(p)
}

// The successor is closed as unused while the link cannot move, so a later try has to dial again.
func TestALaterConnectionBesideAnOutdatedOneIsNotSole(t *testing.T) {
	scene(t, func(w *world) {
		b := &mute{isTopic: true, keepsLogins: true}
		w.leadTo(b, false)
		a := receiver("r", "news")
		a.Source.Capabilities = []wire.Symbol{"topic"}
		w.dial(w.plain, &wire.Open{ContainerID: "app", ChannelMax: 9, DesiredCapabilities: []wire.Symbol{"sole-connection-for-container"}}).begin().attach(0, a).attached()
		for range 600 {
			b.publish(strings.Repeat("x", 10<<10))
		}
		w.stall(tokenLife)
		b.mu.Lock()
		defer b.mu.Unlock()
		w.equal("it has dialled again", b.connections > 2, true)
		w.equal("the number of sole connections", b.soleConnections, 1)
	}, func(_ *world, o *forwarder.Options, _ *forwarder.ListenOptions) {
		o.Memory, o.Spool = memory.MinLimit, 1
	})
}

func TestABacklogThatFitsNeitherMemoryNorSpoolGetsAWarning(t *testing.T) {
	const limit = 16 << 20
	for _, way := range []string{"passed link", "source"} {
		t.Run(way, func(t *testing.T) {
			var log logText
			scene(t, func(w *world) {
				b := &mute{isTopic: true}
				w.receiveFrom(b, way == "source", "topic")
				pass(time.Second)
				for text := range slices.Values(slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 600)) {
					b.publish(text)
				}
				w.stall(tokenLife - 2*time.Second)
				used := w.node.Budget().Used()
				w.equal("about a quarter of the memory is used", used > limit/5 && used < limit/3, true)
				log.Lock()
				defer log.Unlock()
				w.contains("the log", log.text.String(), "does not fit into the router")
			}, func(_ *world, o *forwarder.Options, _ *forwarder.ListenOptions) {
				o.Memory, o.Spool, o.Log = limit, 1, slog.New(slog.NewTextHandler(&log, nil))
			})
		})
	}
}
