package components

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/components/proto"
	"github.com/fingerpost/fingerpost/internal/nats"
)

// NATS forgets a consumer when its broker hangs for long, or with all that it kept.
func TestALostConsumerIsMadeAgain(t *testing.T) {
	list := together(t, 2, Options{})
	web, f := list[0], list[1].connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
	web.knows("hello/frontend@aaaaaaa", 1)
	var deleted, back atomic.Bool
	nc, consumer := web.b.o.NATS, eventStream+"."+f.id.Group()
	sub, err := nc.Subscribe("$JS.EVENT.ADVISORY.CONSUMER.*."+consumer, "test", func(m *nats.Message) {
		back.Store(deleted.Swap(strings.Contains(m.Subject, "DELETED")))
	})
	web.must(err)
	defer sub.Stop()
	web.must(nc.Post("$JS.API.CONSUMER.DELETE."+consumer, "", [2]string{}, nil, func(error) {}))
	web.until("the consumer is back", back.Load)
	if got := web.get("/prod/hello"); got != "200 ok" {
		t.Errorf("got %s", got)
	}
}

// Another broker's silence counts only for as long as this one could have heard it.
func TestSilence(t *testing.T) {
	now := time.Now()
	long := now.Add(-2 * lifeless)
	for name, c := range map[string]struct {
		listening, echo time.Time
		err             error
		left            int
	}{
		"it hears itself":   {long, now, nil, 0},
		"it hears nobody":   {long, long, errDeaf, 1},
		"it has just begun": {now, long, nil, 1},
	} {
		o := &others{b: startBroker(t, Options{}).b, echo: c.echo, seen: map[string]word{"other": {at: long}}}
		if err := o.judgeSilence(c.listening, now); err != c.err || len(o.seen) != c.left {
			t.Errorf("%s: got %v, and %d brokers are left", name, err, len(o.seen))
		}
	}
}

// A component calls itself healthy when its registration is answered, which is after join. By then other brokers have been told of it.
func TestOthersAreToldBeforeTheComponent(t *testing.T) {
	x := together(t, 1, Options{})[0]
	bucket, err := x.b.o.NATS.Bucket(t.Context(), servings, lifeless)
	x.must(err)
	for range 10 {
		id, began := proto.Component{Type: typeKubeFox, Name: randomID(), Hash: "aaaaaaa"}, time.Now()
		x.b.others.join(id, &Component{})
		if time.Since(began) >= maxAnnouncing {
			continue // nobody waits for a NATS that is so slow
		}
		var words []string
		ctx, cancel := context.WithCancel(t.Context())
		x.must(bucket.Watch(ctx, func(_ string, word []byte) { words = append(words, string(word)); cancel() }))
		if !strings.Contains(words[0], id.Name) {
			t.Errorf("others were not told of %s", id.Name)
		}
	}
}
