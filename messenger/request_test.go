package messenger_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestRequest(t *testing.T) {
	wantFailure := func(t *testing.T, m *messenger.Messenger, want error) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := m.Request(ctx, &messenger.Message{Address: "q"}); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	for _, byMessageID := range []bool{false, true} {
		inWorld(t, fmt.Sprint("many run at once, answered by message id: ", byMessageID), func(t *testing.T, w *world) {
			m := w.filled(0)
			consume(t, m, 8, func(ctx context.Context, d *messenger.Delivery) error {
				reply := &messenger.Message{Value: d.Message.MessageID}
				if byMessageID {
					reply.CorrelationID = d.Message.MessageID
				}
				d.Reply(ctx, reply)
				_, err := d.Reply(ctx, reply)
				return err
			})
			var requests sync.WaitGroup
			for id := range uint64(200) {
				requests.Go(func() {
					reply, err := m.Request(within(t), &messenger.Message{Address: "q", MessageID: id, CorrelationID: "trace"})
					if err != nil || reply.Value != id || reply.CorrelationID != "trace" {
						t.Errorf("request %d: got %+v, %v", id, reply, err)
					}
				})
			}
			requests.Wait()
			wantNothingForGet(t, m)
		})
	}
	inWorld(t, "it fails without a reply to wait for", func(t *testing.T, w *world) {
		wantFailure(t, w.messenger("q --> null"), messenger.ErrNoRoute)
		m := w.messenger("q --> @A/q\nq --> @B/q ; optional")
		w.at("A", func(b *broker) { b.releases = 1 })
		wantFailure(t, m, messenger.ErrReleased)
		time.AfterFunc(time.Second, w.brokers["B"].cut)
		wantFailure(t, m, context.DeadlineExceeded)
		time.AfterFunc(time.Second, w.brokers["A"].cut)
		wantFailure(t, m, messenger.ErrReplyLost)
		time.AfterFunc(time.Second, func() { m.Close(t.Context()) })
		wantFailure(t, m, messenger.ErrClosed)
	})
	inWorld(t, "a request that has failed is not retried", func(t *testing.T, w *world) {
		w.at("A", func(b *broker) { b.releases = 5 }) // The last pause outlasts the request.
		m := w.messenger("q --> @A/q ; retry=9")
		wantFailure(t, m, context.DeadlineExceeded)
		must(t, m.Close(within(t)))
		w.takeMessages("")
	})
	inWorld(t, "a request that has failed is not sent later", func(t *testing.T, w *world) {
		w.stop("A")
		wantFailure(t, w.filled(0), context.DeadlineExceeded)
		w.start("A")
		w.pass(10 * time.Second)
		w.takeMessages("")
	})
}
