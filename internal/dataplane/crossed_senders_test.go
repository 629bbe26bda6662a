package dataplane_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/messenger"
)

// senderKind is one way in which a message enters a router.
type senderKind struct {
	name      string
	hasTarget bool // it needs a link for each address
	attach    func(s *scene, target string) *jobSender
}

// jobSender sends numbered jobs.
type jobSender struct {
	put  func(address string, job int) // does not wait
	told func() []string               // the outcomes of the jobs that have left the sender
}

// nothing stands for the outcome of a job that has none yet.
const nothing = "nothing"

// staleAddress is the "to" of a message that a worker sends on. It has a route, to null.
const staleAddress = "stale"

var senderKinds = []*senderKind{
	targetedSender, staleToSender, anonymousSender, storeSender, sourceSender, outboxSender, messengerSender,
}

var (
	targetedSender = &senderKind{name: "target", hasTarget: true, attach: func(s *scene, target string) *jobSender {
		return s.sendBy(s.near.send(target), func(string) string { return "" })
	}}
	staleToSender = &senderKind{name: "target-and-to", hasTarget: true, attach: func(s *scene, target string) *jobSender {
		return s.sendBy(s.near.send(target), func(string) string { return staleAddress })
	}}
	anonymousSender = &senderKind{name: "anonymous", attach: func(s *scene, _ string) *jobSender {
		return s.sendBy(s.near.send(""), func(address string) string { return address })
	}}
	storeSender = &senderKind{name: "store", hasTarget: true, attach: func(s *scene, target string) *jobSender {
		return s.sendBy(s.near.shovel(target), func(string) string { return "" })
	}}
	sourceSender    = &senderKind{name: "source", attach: attachSource}
	outboxSender    = &senderKind{name: "outbox", attach: attachOutbox}
	messengerSender = &senderKind{name: "messenger", attach: attachMessenger}
)

// keyOfJob returns a job's group-id.
func keyOfJob(job int) string { return fmt.Sprint("key-", job%8) }

func jobMessage(to string, job int) *wire.Message {
	m := withNumber("", job)
	m.Properties = &wire.Properties{To: to, HasTo: to != "", GroupID: keyOfJob(job), HasGroupID: true}
	return m
}

// sendBy sends on a client's link as credit allows. to gives the "to" of a message for an address.
func (s *scene) sendBy(h *manualClient, to func(address string) string) *jobSender {
	backlog := make(chan []byte, 1000)
	stopped := s.t.Context().Done()
	go func() {
		var payload []byte
		for {
			h.conn.Lock()
			changed := h.changed
			h.conn.Release()
			next := backlog
			if payload != nil && h.tryBytes(payload, 0, false) == nil {
				next = nil
			} else {
				payload = nil
			}
			select {
			case payload = <-next:
			case <-changed:
			case <-stopped:
				return
			}
		}
	}()
	return &jobSender{
		put: func(address string, job int) {
			m := jobMessage(to(address), job)
			if bytes := s.padding[job]; bytes > 0 {
				m.Data = append(m.Data, make([]byte, bytes))
			}
			backlog <- encoded(s.t, m)
		},
		told: func() (told []string) {
			h.conn.Do(func() {
				for _, x := range h.sent {
					kind, _, _ := strings.Cut(x.String(), " ")
					if x.answers == 0 && !x.dropped {
						kind = nothing
					}
					told = append(told, kind)
				}
			})
			return told
		},
	}
}

// attachSource has a source pull the jobs from a queue, and route each by its "to", unless it has a To of its own.
func attachSource(s *scene, to string) *jobSender {
	b := startQueueBroker(s.t)
	s.near.pull(dataplane.Source{URL: b.url, To: to})
	return &jobSender{
		put: func(address string, job int) { b.put(jobMessage(address, job)) },
		told: func() []string { // The broker only counts.
			state := b.state()
			told := slices.Repeat([]string{"accepted"}, state.accepted)
			for _, kind := range state.others {
				told = append(told, kind.String())
			}
			return append(told, slices.Repeat([]string{"returned"}, state.returned)...)
		},
	}
}

// attachOutbox sends as an adapter does with an acknowledged publish.
func attachOutbox(s *scene, _ string) *jobSender {
	in := s.near.node.NewInlet(dataplane.InletOptions{})
	var mu sync.Mutex
	var told []string
	return &jobSender{
		put: func(address string, job int) {
			tell := func(outcome string) {
				mu.Lock()
				defer mu.Unlock()
				told[job] = outcome
			}
			mu.Lock()
			told = append(told, nothing)
			mu.Unlock()
			receipt, err := in.SendDurable(address, encoded(s.t, jobMessage(address, job)), dataplane.RetryAll)
			in.Flush()
			switch {
			case err != nil:
				s.t.Fatal(err)
			case receipt == nil:
				tell("accepted")
			default:
				receipt.Then(func(o dataplane.Outcome) { tell(o.Kind.String()) })
			}
		},
		told: func() []string {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clone(told)
		},
	}
}

func attachMessenger(s *scene, _ string) *jobSender {
	m, err := messenger.New(messenger.Options{DeliveryTimeout: s.timeout})
	if err != nil {
		s.t.Fatal(err)
	}
	// A Messenger has no option for its network.
	field := reflect.ValueOf(m).Elem().FieldByName("dial")
	reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem().Set(reflect.ValueOf(silence.Dial(s.network.Dial)))
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), tick)
		defer cancel()
		m.Close(ctx)
	})
	s.near.edited(m.Routes().Add("*", s.near.url+"/$1"))
	var trackers []*messenger.Tracker
	return &jobSender{
		put: func(address string, job int) {
			tracker, err := m.Put(s.t.Context(), &messenger.Message{
				Address: address, GroupID: keyOfJob(job), Properties: map[string]any{"n": job}, Body: fmt.Append(nil, job),
			})
			if err != nil {
				s.t.Fatal(err)
			}
			trackers = append(trackers, tracker)
		},
		told: func() (told []string) {
			for _, tracker := range trackers {
				told = append(told, strings.Replace(tracker.Outcome().State.String(), "pending", nothing, 1))
			}
			return told
		},
	}
}
