package app

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/routetable"
)

// Another router stands for the broker.
func TestThePagesShowALinkThatGoesHome(t *testing.T) {
	const listeners = "listeners: [{url: 'amqp://127.0.0.1:0', home: MAIN}]\n"
	s := newSite(t, listeners+withHTTP)
	broker := "amqp://" + newTableDir(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]").at["amqp"]
	if _, err := s.app.table.Add("MAIN", broker, routetable.WithMode(routetable.ModeLink)); err != nil {
		t.Fatal(err)
	}
	s.reload(strings.Replace(listeners, "MAIN", "OTHER", 1) + withHTTP) // A listener changes only with a restart.

	conn, err := amqp.Dial(t.Context(), "amqp://"+s.at["amqp"], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	var sender *amqp.Sender
	if err == nil {
		sender, err = session.NewSender(t.Context(), "orders", nil)
	}
	if err == nil {
		err = sender.Send(t.Context(), amqp.NewMessage([]byte("one")), &amqp.SendOptions{Settled: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.eventually("the message is counted by its address", func() bool {
		return strings.Contains(s.want(200, "/metrics"), `fingerpost_passed_address_messages_total{address="orders",direction="to_broker",hop="`+broker+`"} 1`+"\n")
	})
	for target, want := range map[string]string{
		"/metrics":                       `fingerpost_passed_links{state="attached"} 1`,
		"/topology":                      `"state":"attached","hop":"` + broker + `","remote":"orders"`,
		"/api/v1/links":                  `"hop":"` + broker + `"`,
		"/api/v1/hops":                   `"passedConnections":1,"passedLinks":1`,
		"/api/v1/connections":            `"passedLinks":1`,
		"/api/v1/explain?address=orders": `"homes":[{"hops":["` + broker + `"],"listener":"amqp://127.0.0.1:0","name":"MAIN"}]`,
	} {
		if got := s.want(200, target); !strings.Contains(got, want) {
			t.Errorf("%s: %s is not in %.2000s", target, want, got)
		}
	}
}

func TestAnEditWarnsOfAVirtualHostThatClientsCanOverride(t *testing.T) {
	s := newSite(t, "listeners: [{url: 'amqp://127.0.0.1:0'}]\n"+withHTTP+`
hops:
  - {url: amqp://green, login: client, virtualHost: "vhost:green"}
  - {url: amqp://forced, login: client, virtualHost: "vhost:green", forceVirtualHost: true}
  - {url: amqp://own, virtualHost: "vhost:green"}
`)
	for route, want := range map[string]int{
		"a --> amqp://green ; mode=link\nb --> amqp://green/b ; mode=link": 1,
		"q.* --> amqp://green/$1 ; mode=link-senders":                      1,
		"a --> amqp://green/a":            0,
		"a --> amqp://forced ; mode=link": 0,
		"a --> amqp://own ; mode=link":    0,
	} {
		for _, query := range []string{"?dryRun=true", ""} {
			r, _ := http.NewRequest(http.MethodPut, "http://"+s.at["http"]+"/api/v1/table"+query, strings.NewReader(route))
			r.Header.Set("Content-Type", "text/vnd.fingerpost.routes")
			r.Close = true
			w, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			answer, _ := io.ReadAll(w.Body)
			w.Body.Close()
			if w.StatusCode != http.StatusOK || strings.Count(string(answer), "forceVirtualHost") != want {
				t.Errorf("%s%s: got %d %s, want %d warnings", route, query, w.StatusCode, answer, want)
			}
		}
	}
}

func TestAHomeWhoseBrokerChecksLoginsIsNotCalledOpen(t *testing.T) {
	const listener = "listeners: [{url: 'amqp://0.0.0.0', home: MAIN, sasl: [ANONYMOUS]}]\nusers: u\n"
	for hops, want := range map[string]int{"": 1, "hops: [{url: 'amqps://b', login: client}]": 0} {
		c, err := parseConfig([]byte(listener + hops))
		if err != nil {
			t.Fatal(err)
		}
		if len(c.exposures()) != want {
			t.Errorf("%q: got %v, want %d", hops, c.exposures(), want)
		}
	}
}
