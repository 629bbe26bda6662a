//go:build heavy

package interop

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"uuid"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// replySite is a broker of a test's own, and a router that logs in there.
type replySite struct {
	*router
	addr        string
	session     func(*testing.T) *amqp.Session
	newQueue    func(*testing.T) (address string)
	countQueues func(*testing.T) int // the temporary ones
}

var replySites = map[string]func(*testing.T) replySite{
	"Artemis": func(t *testing.T) replySite {
		b := startArtemis(t)
		management := b.queue(t, "")
		queues := 0
		return replySite{
			router: b.router(t), addr: b.addr, session: b.session,
			newQueue: func(t *testing.T) string {
				queues++
				name := fmt.Sprint("service", queues)
				b.consumer(t, "queue", name).Close(within(t))
				return name
			},
			countQueues: func(t *testing.T) int {
				names := artemisAttribute[[]string](t, management, "broker", "queueNames")
				return len(slices.DeleteFunc(names, func(name string) bool {
					_, err := uuid.Parse(name)
					return err != nil
				}))
			},
		}
	},
	"RabbitMQ": func(t *testing.T) replySite {
		b := startRabbit(t)
		return replySite{
			router: b.routerWith(t, ""), addr: b.addr,
			session:     func(t *testing.T) *amqp.Session { return b.session(t, "/") },
			newQueue:    func(t *testing.T) string { return b.queue(t, "classic").address() },
			countQueues: func(t *testing.T) int { return strings.Count(b.ctl(t, "list_queues", "name"), "amq.") },
		}
	},
}

// lead routes a name to a new queue, and returns the queue's address at the broker.
func (s replySite) lead(t *testing.T, name string) string {
	queue := s.newQueue(t)
	s.ctl(t, "add", name, "amqp://"+s.addr+"/"+queue)
	return queue
}

// answerAll replies to each request with its body, on an anonymous link.
func answerAll(t *testing.T, requests *amqp.Receiver, replies *amqp.Session) {
	sender := attachSender(t, replies, "")
	go func() {
		for m, err := requests.Receive(t.Context(), nil); err == nil; m, err = requests.Receive(t.Context(), nil) {
			reply := &amqp.Message{Value: m.Value, Data: m.Data, Properties: &amqp.MessageProperties{To: m.Properties.ReplyTo}}
			if sender.Send(t.Context(), reply, nil) == nil {
				requests.AcceptMessage(t.Context(), m)
			}
		}
	}()
}

// callByGo has callers of go-amqp, each with an address of its own, call at once and leave.
func callByGo(t *testing.T, r *router, name string, callers int) {
	session := dialGo(t, r.url())
	sender := attachSender(t, session, name)
	ctx := within(t)
	var calling sync.WaitGroup
	for i := range callers {
		replies, err := session.NewReceiver(ctx, "", &amqp.ReceiverOptions{DynamicAddress: true})
		if err != nil {
			t.Fatal(err)
		}
		calling.Go(func() {
			defer replies.Close(ctx)
			request := &amqp.Message{Value: fmt.Sprint(i), Properties: &amqp.MessageProperties{ReplyTo: new(replies.Address())}}
			if err := sender.Send(ctx, request, nil); err != nil {
				t.Errorf("request %d: %v", i, err)
			} else if reply, err := replies.Receive(ctx, nil); err != nil || reply.Value != request.Value {
				t.Errorf("request %d: got %v, %v", i, reply, err)
			} else {
				replies.AcceptMessage(ctx, reply)
			}
		})
	}
	calling.Wait()
}

func TestAReplyReturnsThroughARealBroker(t *testing.T) {
	needsACore(t)
	for product, open := range replySites {
		t.Run(product, func(t *testing.T) {
			s := open(t)
			before := s.countQueues(t)
			for way, serve := range map[string]func(t *testing.T, queue string){
				"at-the-broker": func(t *testing.T, queue string) {
					answerAll(t, attachReceiver(t, s.session(t), queue), s.session(t))
				},
				"replies-at-the-router": func(t *testing.T, queue string) {
					answerAll(t, attachReceiver(t, s.session(t), queue), dialGo(t, s.url()))
				},
				"behind-a-source": func(t *testing.T, queue string) {
					answerAll(t, attachReceiver(t, dialGo(t, s.url()), "work"), dialGo(t, s.url()))
					s.ctl(t, "source", "add", "work", "amqp://"+s.addr+"/"+queue, "--to", "work")
				},
			} {
				t.Run(way, func(t *testing.T) {
					serve(t, s.lead(t, way))
					callByGo(t, s.router, way, 5)
					callByGo(t, startRouter(t, "site", rows("*", s.router.addr)), way, 5)
					start(t, "the caller", pythonProgram, "defaults/call.py", s.url(), way, "request").wantLine("delivered")
					if way == "at-the-broker" {
						callByGo(t, s.router, way, 1000)
					}
					eventually(t, "the callers' queues are gone", func() bool { return s.countQueues(t) == before })
				})
			}
			t.Run("Spring", func(t *testing.T) {
				login := fmt.Sprintf("amqp://%s?jms.username=%s&jms.password=%s", s.addr, brokers.User, brokers.Password)
				startJMSGuide(t, s.url(), "far-request", "spring", login, s.lead(t, "spring")).wantLine("reply to ping")
				eventually(t, "the caller's queue is gone", func() bool { return s.countQueues(t) == before })
			})
		})
	}
}

// Artemis has all senders of a broker connection on one session.
func TestWaitingLinksOfABrokerConnectionStopNoOther(t *testing.T) {
	needsACore(t)
	const waiting, each, size = 8, 60, 100_000
	r := startConfigured(t, t.TempDir(), "limits: {memory: 64MiB}")
	b := startArtemis(t, func(a *brokers.Artemis) {
		a.Settings = fmt.Sprintf(`<broker-connections><amqp-connection uri="tcp://%s" name="out"><sender address-match="app.#"/></amqp-connection></broker-connections>`, r.addr)
	})
	r.ctl(t, "add", "app.dead*", "amqp://"+steadyAddr()+"/q")
	healthy := attachReceiver(t, dialGo(t, r.url()), "app.good")
	for i := range waiting {
		b.put(t, fmt.Sprint("app.dead", i), slices.Repeat([]*amqp.Message{amqp.NewMessage(make([]byte, size))}, each)...)
		b.put(t, "app.good", amqp.NewMessage(make([]byte, size)))
		acceptNext(t, healthy)
	}

	mended := attachReceiver(t, dialGo(t, r.url()), "mended")
	r.ctl(t, "replace", "app.dead*", "route:mended")
	for range waiting * each {
		acceptNext(t, mended)
	}
	var links []inboundCounts
	r.ctlJSON(t, &links, "links")
	for _, l := range links {
		if strings.HasPrefix(l.Address, "app.dead") && l.Messages != each {
			t.Errorf("the broker has made %d transfers for the %d messages of %s", l.Messages, each, l.Address)
		}
	}
}

func TestStatusWarnsThatRabbitMQ3ReturnsNoReply(t *testing.T) {
	t.Parallel()
	b := startRabbit(t, func(r *brokers.Rabbit) {
		r.IsVersion3 = true
		r.Queues = map[string]map[string]any{"service": {}}
	})
	q := &rabbitQueue{rabbit: b, vhost: "/", name: "service"}
	r := b.router(t, "service", q.url())
	session := dialGo(t, r.url())
	caller, err := session.NewReceiver(within(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	request := messageWithID("request")
	request.Properties.ReplyTo = new(caller.Address())
	wantOutcome(t, attachSender(t, session, "service"), request, "accepted")
	r.awaitStatus(t, "it gives no temporary queue")
}
