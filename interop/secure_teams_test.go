//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// Each test of this file tries ways to another team's queue as two users. The user "all", whose lists have every
// name, shows that the broker really goes that way. The user "a" must be refused.

// teamsRouter has a broker as its home, where it uses its own login. The message route via/* leads there too.
type teamsRouter struct{ front string }

func startTeamsRouter(t *testing.T, broker, user, password string) teamsRouter {
	t.Helper()
	front, control, dir := ports.Reserve(t), ports.Reserve(t), t.TempDir()
	f := &fortress{dir: dir}
	f.userAdd(t, "s3cret", "all", "--send", "*", "--receive", "*")
	f.userAdd(t, "s3cret", "a", "--send", "a.*", "--send", "via/a.*", "--send", "/queues/a*", "--send", "via//queues/a*", "--receive", "a.*", "--receive", "*.public")
	f.userAdd(t, "s3cret", "jms", "--send", "%", "--receive", "%")
	writeTexts(t, dir, map[string]string{"password": password, "router.yaml": fmt.Sprintf(`
listeners: [{url: "amqp://%s", home: MAIN, sasl: [PLAIN]}, {url: "amqp://%s", sasl: [ANONYMOUS]}]
users: users.yaml
hops: [{url: "amqp://%s", user: %s, passwordFile: password}]`, front, control, broker, user)})
	r := startRouterIn(t, dir, control)
	r.ctl(t, "add", "MAIN", "amqp://"+broker, "--mode", "link")
	r.ctl(t, "add", "via/*", "amqp://"+broker+"/$1")
	return teamsRouter{front}
}

func (r teamsRouter) as(t *testing.T, user string) *amqp.Session {
	t.Helper()
	conn, err := amqp.Dial(within(t), "amqp://"+r.front, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, "s3cret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	s, err := conn.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// send sends a message on a new link, which is anonymous if target is empty.
func (r teamsRouter) send(t *testing.T, user, target string, m *amqp.Message) error {
	t.Helper()
	s, err := r.as(t, user).NewSender(within(t), target, nil)
	if err != nil {
		return err
	}
	return s.Send(within(t), m, nil)
}

// onlyAllMay fails unless the user "a" is refused with the remedy, and the user "all" is not.
func onlyAllMay(t *testing.T, what string, try func(user string) error) {
	t.Helper()
	err := fmt.Sprint(try("a"))
	if !strings.Contains(err, "amqp:unauthorized-access") || !strings.Contains(err, "needs an entry") {
		t.Errorf("%s: a got %s, want a refusal", what, err)
	}
	if err := try("all"); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// takeFrom accepts one message, and returns its id.
func takeFrom(t *testing.T, s *amqp.Session, address string, o *amqp.ReceiverOptions) (id string, err error) {
	t.Helper()
	receiver, err := s.NewReceiver(within(t), address, o)
	if err != nil {
		return "", err
	}
	id = gotOf(acceptNext(t, receiver)).id
	return id, receiver.Close(within(t))
}

func TestTeamsStayApartAtArtemis(t *testing.T) {
	t.Parallel()
	b := sharedArtemis(t, 0)
	r := startTeamsRouter(t, b.addr, brokers.User, brokers.Password)
	fill := func(queue string) *artemisQueue {
		s, err := b.session(t).NewSender(within(t), queue, &amqp.SenderOptions{TargetCapabilities: []string{"queue"}})
		if err != nil {
			t.Fatal(err)
		}
		wantOutcome(t, s, messageWithID(queue), "accepted")
		return b.queue(t, queue)
	}
	subscribe := func(user, name string, capabilities ...string) error {
		_, err := r.as(t, user).NewReceiver(within(t), "a.news", &amqp.ReceiverOptions{
			Name: name, SourceDurability: amqp.DurabilityUnsettledState, SourceCapabilities: append(capabilities, "topic"),
		})
		return err
	}
	for queue, way := range map[string]func(user string) error{
		"b.named":     func(user string) error { return subscribe(user, "b.named", "global") },
		"b.qualified": func(user string) error { return subscribe(user, "x::b.qualified") },
	} {
		q := fill(queue)
		onlyAllMay(t, "a subscription that replaces "+queue, func(user string) error {
			if n := q.length(t); n != 1 {
				t.Errorf("%s has %d messages before %s subscribes", queue, n, user)
			}
			return way(user)
		})
		if n := q.length(t); n != 0 {
			t.Errorf("%s still has %d messages, so this is no way to it", queue, n)
		}
	}
	onlyAllMay(t, "a shared subscription", func(user string) error { return subscribe(user, "audit|global", "shared", "global") })
	for _, err := range []error{subscribe("a", "a.audit|global", "shared", "global"), subscribe("a", "audit", "shared"), subscribe("a", "own")} {
		if err != nil {
			t.Errorf("a subscription of the team's own: %v", err)
		}
	}

	for _, target := range []string{"a.x::b.other", "via/a.x::b.other"} {
		onlyAllMay(t, target, func(user string) error { return r.send(t, user, target, messageWithID("x")) })
	}
	fill("a.q")
	if id, err := takeFrom(t, r.as(t, "a"), "a.q::a.q", nil); id != "a.q" || err != nil {
		t.Errorf("the team's own queue gives %q and %v", id, err)
	}
}

// The lists of the user "jms" have each name of the cases, but not every name, so all its links and messages are checked.
func TestTeamsStayApartAndJMSWorks(t *testing.T) {
	t.Parallel()
	java := compileJMS(t)
	r := startTeamsRouter(t, startArtemis(t).addr, brokers.User, brokers.Password)
	runCases(t, "jms/cases.txt", append(java, "Cases", "amqp://"+r.front, "jms", "s3cret"))
}

func TestTeamsStayApartAtClassic(t *testing.T) {
	t.Parallel()
	addr := startEmbedded(t, brokers.Classic)
	r := startTeamsRouter(t, addr, brokers.User, brokers.Password)
	for source, queue := range map[string]string{"a.empty,b.1": "b.1", "b.2?.public": "b.2", "c.>.public": "c.3", "a.>": "a"} {
		if err := r.send(t, "all", queue, messageWithID(queue)); err != nil {
			t.Fatal(err)
		}
		onlyAllMay(t, source, func(user string) error {
			id, err := takeFrom(t, r.as(t, user), source, nil)
			if err == nil && id != queue {
				t.Errorf("%s gives %q, want %q", source, id, queue)
			}
			return err
		})
	}
	for target, to := range map[string]string{"a.x,b.q": "", "queue://a.x,queue://b.q": "", "via/a.x,b.q": "", "": "a.x,b.q"} {
		onlyAllMay(t, target+to, func(user string) error {
			m := messageWithID(user)
			if to != "" {
				m.Properties.To = &to
			}
			return r.send(t, user, target, m)
		})
		if id, err := takeFrom(t, r.as(t, "all"), "b.q", nil); id != "all" || err != nil {
			t.Errorf("after %s%s, b.q gives %q and %v", target, to, id, err)
		}
	}
	if err := r.send(t, "a", "a.one,a.two", messageWithID("own")); err != nil {
		t.Errorf("the team's own queues: %v", err)
	}
}

func TestTeamsStayApartAtRabbitMQ(t *testing.T) {
	t.Parallel()
	b := sharedRabbit(t)
	r := startTeamsRouter(t, b.addr, "carrot", rabbitPassword)
	queues := map[string]*rabbitQueue{}
	for _, name := range []string{"a", "a2", "b"} {
		queues[name] = &rabbitQueue{rabbit: b, vhost: "/", name: name}
		queues[name].declare(t, map[string]any{})
	}
	for _, target := range []string{"/queues/a", "via//queues/a", ""} {
		copyTo := func(user, key string) error {
			m := messageWithID(user)
			m.Annotations = amqp.Annotations{"x-cc": []any{key}}
			m.Data = [][]byte{make([]byte, 300<<10)} // It takes several frames.
			if target == "" {
				m.Properties.To = new("/queues/a")
			}
			return r.send(t, user, target, m)
		}
		onlyAllMay(t, "x-cc to "+target, func(user string) error { return copyTo(user, "b") })
		if err := copyTo("a", "a2"); err != nil {
			t.Errorf("x-cc of the team's own queue, to %q: %v", target, err)
		}
	}
	if got := fmt.Sprint(queues["b"].copies(t), queues["a2"].copies(t)); got != "map[all:3] map[a:3]" {
		t.Errorf("b and a2 have %s", got)
	}
}
