package move

import (
	"errors"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func (w *world) editListing(edit func(*survey.Listing)) {
	l := w.Listings[oldHop]
	edit(&l)
	w.Listings[oldHop] = l
}

func TestAHomeWithAThirdBrokerIsNotRetired(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.asked.Force = true
	var routes string
	for _, host := range []string{"old", "new", "user:secret@b", "c"} {
		routes += "MAIN --> amqp://" + host + " ; mode=link ; pick=any\n"
	}
	w.load(routes)
	obstacles := w.plan().Obstacles()
	if blockingNames(obstacles) != "(firm)" || !strings.Contains(obstacles[0].Remedy, `{url: "amqp://old", failover: ["amqp://b", "amqp://c"]}`) {
		t.Errorf("got %+v", obstacles)
	}
}

func TestClustersAndMirrorsAreObstacles(t *testing.T) {
	const queue = "/queues/a"
	inCluster := func(old, next string) func(*world) {
		return func(w *world) {
			w.editListing(func(l *survey.Listing) { l.ClusterNodes = strings.Fields(old) })
			w.Targets[newHop] = survey.Listing{IsComplete: true, ClusterNodes: strings.Fields(next)}
		}
	}
	alsoAt := func(leader, virtualHost string) func(*world) {
		return func(w *world) {
			w.listed().Leader = "n1"
			w.listed().VirtualHost = "/"
			w.target(nil, survey.ListedQueue{Name: queue, Leader: leader, VirtualHost: virtualHost})
		}
	}
	for _, c := range []struct {
		name     string
		product  survey.Product
		arrange  func(*world)
		obstacle string
	}{
		{"both are of one cluster", survey.Artemis, inCluster("b a", "a b"), Circle},
		{"each has its own cluster", survey.Artemis, inCluster("b a", "d c"), Clustered},
		{"only the new broker is a cluster", survey.Artemis, inCluster("", "d c"), ""},
		{"the new broker has a mirror", survey.Artemis, func(w *world) { w.Targets[newHop] = survey.Listing{IsComplete: true, HasMirror: true} }, Circle},
		{"the old broker has a mirror", survey.Artemis, func(w *world) { w.editListing(func(l *survey.Listing) { l.HasMirror = true }) }, ""},
		{"both have the same queue", survey.RabbitMQ, alsoAt("n1", "/"), Circle},
		{"the virtual hosts differ", survey.RabbitMQ, alsoAt("n1", "green"), ""},
		{"the leaders differ", survey.RabbitMQ, alsoAt("m1", "/"), ""},
		{"the queue is not described", survey.RabbitMQ, func(w *world) {
			w.Listings[oldHop] = survey.Listing{Undescribed: []string{queue}, Reason: "400"}
		}, NodeDown},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newRetiring(t, c.product)
			w.Patterns = []string{queue}
			w.use(queue, survey.Queue)
			w.list(queue + " " + queue + " 1")
			w.name(queue)
			w.target(nil)
			c.arrange(w.world)
			want := func(obstacle string, isCarried bool) {
				t.Helper()
				w.count(queue, 3)
				if p := w.world.plan(); blockingNames(p.Obstacles()) != obstacle || p.Addresses[0].IsCarried() != isCarried {
					t.Errorf("move: carried %v, with %+v", p.Addresses[0].IsCarried(), p.Obstacles())
				}
				if x := w.plan(); blockingNames(x.Obstacles()) != obstacle || x.Queues[0].IsCarried() != isCarried {
					t.Errorf("retire: carried %v, with %+v", x.Queues[0].IsCarried(), x.Obstacles())
				}
			}
			want(c.obstacle, c.obstacle != Circle && c.obstacle != NodeDown)
			w.Accept = strings.Fields(c.obstacle)
			w.asked.Accept = w.Accept
			want("", c.obstacle != NodeDown)
		})
	}
}

func TestOnlyAtRabbitMQMustEveryAddressAnswer(t *testing.T) {
	for product, want := range map[survey.Product]string{survey.RabbitMQ: NodeDown, survey.Artemis: ""} {
		w := newRetiring(t, product)
		w.name()
		w.Features[oldHop] = survey.Features{Product: product, HasUser: true, DownAddresses: []string{"b:5672"}}
		if got := blockingNames(w.plan().Obstacles()); got != want {
			t.Errorf("%s has the obstacles %q", product, got)
		}
	}
}

func TestAQueueWhoseNodeReturnsGetsNoCarrierInThatRun(t *testing.T) {
	const queue = "/queues/wait"
	w := newRetiring(t, survey.RabbitMQ)
	w.name(queue)
	w.asked.Accept = []string{NodeDown}
	w.Listings[oldHop] = survey.Listing{Undescribed: []string{queue}, Reason: "400"}
	w.counts[queue] = survey.HopBacklog{Reason: "400"}
	if err := w.retire(); err != nil || w.plan().OtherNodes() == "" {
		t.Fatalf("while the node is down: got %v, and %q", err, w.plan().OtherNodes())
	}
	w.onLook = func() {
		w.list(queue + " " + queue + " 0")
		w.fill(queue, 20, 0)
	}
	if _, isLeft := errors.AsType[*Remains](w.retire()); !isLeft || w.most > 0 {
		t.Errorf("messages are left: %v, with %d carriers", isLeft, w.most)
	}
}
