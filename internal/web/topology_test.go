package web

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// watched is a node with events and a component, and its pages.
func watched(t *testing.T, hidden bool) (h http.Handler, component *websocket.Conn) {
	t.Helper()
	return watchedOn(t, routetable.New(), hidden)
}

func watchedOn(t *testing.T, table *routetable.Table, hidden bool) (h http.Handler, component *websocket.Conn) {
	t.Helper()
	core := admin.New(table, admin.Options{})
	node := dataplane.New(core, dataplane.Options{Name: "east"})
	router := events.New(core, events.Options{ID: node.ID()})
	router.Attach(node)
	doors := httptest.NewServer(router.Handler())
	c, err := websocket.Dial(t.Context(), "ws"+strings.TrimPrefix(doors.URL, "http")+"/router/manager", websocket.DialOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.End(websocket.Normal, "")
		router.Close()
		node.Stop(context.Background())
		doors.Close()
	})
	say := func(f string, answers int) {
		c.Lock()
		c.Append(true, []byte(f))
		c.Flush()
		c.Unlock()
		for range answers {
			if _, _, err := c.Next(); err != nil {
				t.Fatal(err)
			}
		}
	}
	say(`{"op":"hello","name":"Mail"}`, 1)
	say(`{"op":"subscribe","type":"SendMail","direction":"request"}`, 1)
	say(`{"op":"event","ref":1,"id":"1","type":"Lost","data":{}}`, 1)
	say(`{"op":"health","check":"1","status":"OK","exceptions":[],"vitals":{"rss":5}}`, 0)
	say(`{"op":"event","ref":2,"id":"2","type":"Lost","data":{}}`, 1)
	if _, err := table.Add("COLOSSUS", "amqp://user:secret@5.6.7.8:1234"); err != nil {
		t.Fatal(err)
	}
	return handler(Options{Topology: &Topology{Name: "east", ID: node.ID(), Table: table, Node: node, Events: router, Core: core, Hidden: hidden}}), c
}

func ask(h http.Handler, path, accept string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if accept != "" {
		r.Header.Set("Accept", accept)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestE37TheTopologyCanBeHidden(t *testing.T) {
	for _, hidden := range []bool{true, false} {
		h, _ := watched(t, hidden)
		want := map[bool]int{true: http.StatusNotFound, false: http.StatusOK}[hidden]
		for _, path := range []string{"/", "/topology", "/edri/topology"} {
			if got := ask(h, path, "").Code; got != want {
				t.Errorf("%s where hidden is %v: got %d", path, hidden, got)
			}
		}
		if got := ask(h, "/health", "").Code; got != http.StatusOK {
			t.Errorf("/health: got %d", got)
		}
	}
}

func TestAConsoleThatIsTurnedOffSaysWhy(t *testing.T) {
	h, _ := watched(t, true)
	for _, accept := range []string{"", "text/html"} {
		got := ask(h, "/", accept).Body.String()
		if !strings.Contains(got, "events.topology") || !strings.Contains(got, "ENVIRONMENT") {
			t.Errorf("Accept %q: got %q", accept, got)
		}
	}
}

func TestE38OneURLForBrowsersAndPrograms(t *testing.T) {
	h, _ := watched(t, false)
	for _, path := range []string{"/topology", "/edri/topology", "/health", "/edri/health", "/edri/health-check-status"} {
		for _, c := range []struct {
			accept string
			html   bool
		}{
			{"text/html", true}, {"text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", true}, {"application/json", false}, {"", false}, {"*/*", false},
			{"application/json, text/html;q=0.5", false}, {"text/html;q=0", false},
		} {
			w := ask(h, path, c.accept)
			isHTML := strings.HasPrefix(w.Header().Get("Content-Type"), "text/html")
			if w.Code != http.StatusOK || w.Header().Get("Vary") != "Accept" {
				t.Errorf("%s with %q: status %d and Vary %q, want 200 and Accept", path, c.accept, w.Code, w.Header().Get("Vary"))
			}
			if isHTML != c.html {
				t.Errorf("%s with %q: the content type is %q, want HTML to be %v", path, c.accept, w.Header().Get("Content-Type"), c.html)
			}
			if isHTML == json.Valid(w.Body.Bytes()) {
				t.Errorf("%s with %q: the body %.40q does not fit the content type %q", path, c.accept, w.Body, w.Header().Get("Content-Type"))
			}
		}
	}
	page := ask(h, "/topology", "text/html")
	if csp := page.Header().Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'none'") || strings.Contains(page.Body.String(), "NONCE") {
		t.Errorf("policy %q", csp)
	}
}

// The console is a page of the same kind, at the root and nowhere else; passwords in rows are not in it.
func TestTheConsole(t *testing.T) {
	h, _ := watched(t, false)
	if got := ask(h, "/", "text/html").Body.String(); !strings.Contains(got, `data-page="console"`) {
		t.Error("a browser gets another page")
	}
	if got := ask(h, "/", "").Body.String(); !strings.Contains(got, `"COLOSSUS"`) || strings.Contains(got, "secret") {
		t.Errorf("a program gets %s", got)
	}
	if got := ask(h, "/nothing", "").Code; got != http.StatusNotFound {
		t.Errorf("another path: %d", got)
	}
}

func TestTheConsoleListsTheTargetOfARoute(t *testing.T) {
	table := routetable.New()
	h, _ := watchedOn(t, table, false)
	_, err := table.Add("orders", "amqp://broker/orders", routetable.WithCapabilities("queue"), routetable.WithDurability(routetable.DurabilityUnsettledState))
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(ask(h, "/", "").Body.String()), "")
	if want := `"capabilities":"queue","durability":"unsettled-state"`; !strings.Contains(got, want) {
		t.Errorf("no %s in %s", want, got)
	}
}

func TestTheTopologyOfALargeTableListsANameWithAllItsRoutes(t *testing.T) {
	table := routetable.New()
	add := func(pattern, address string) {
		if _, err := table.Add(pattern, address, routetable.WithPick(routetable.PickFirst)); err != nil {
			t.Fatal(err)
		}
	}
	add("orders", "amqp://127.0.0.1:1")
	for i := range maxShownRoutes {
		add("tenant/"+strconv.Itoa(i), "null")
	}
	add("orders", "amqp://127.0.0.1:2")
	h, _ := watchedOn(t, table, false)
	var v view
	if err := json.Unmarshal(ask(h, "/topology", "").Body.Bytes(), &v); err != nil {
		t.Fatal(err)
	}
	var roles []string
	for _, r := range v.Routes {
		if r.Pattern == "orders" {
			roles = append(roles, r.Role)
		}
	}
	if len(v.Routes) != maxShownRoutes || !slices.Equal(roles, []string{"active", "standby"}) {
		t.Errorf("%d routes are listed, and those of orders are %q", len(v.Routes), roles)
	}
}

func TestTheTopologyAsJSON(t *testing.T) {
	h, _ := watched(t, false)
	var v view
	text := ask(h, "/topology", "").Body
	if strings.Contains(text.String(), "secret") {
		t.Error("a password is shown")
	}
	if err := json.Unmarshal(text.Bytes(), &v); err != nil {
		t.Fatal(err)
	}
	if len(v.Components) != 1 || v.Components[0].Name != "Mail" {
		t.Fatalf("the components are %+v, want only Mail", v.Components)
	}
	if v.Components[0].Requests[0] != "SendMail" || v.Components[0].Health != "OK" || v.Components[0].Outbound.StalledSeconds != nil {
		t.Errorf("Mail is %+v, want the request SendMail, the health OK and no stall", v.Components[0])
	}
	if len(v.Unrouted) != 1 || v.Unrouted[0].Type != "Lost" || v.Unrouted[0].Direction != "request" {
		t.Fatalf("the unrouted events are %+v, want only the request Lost", v.Unrouted)
	}
	if v.Unrouted[0].Drops != 2 || v.Unrouted[0].State != "NOT WIRED" {
		t.Errorf("Lost has %d drops and the state %q, want 2 and NOT WIRED", v.Unrouted[0].Drops, v.Unrouted[0].State)
	}
	if v.Connector.Connected || v.Router.Name != "east" || v.Router.Kept != 2 {
		t.Errorf("%+v, %+v", v.Connector, v.Router)
	}
	var raw map[string]any
	json.Unmarshal(text.Bytes(), &raw)
	for _, list := range []string{"components", "links", "unrouted", "shared", "unread", "amqp", "peers", "hops", "unroutedAddresses", "routes"} {
		if _, isList := raw[list].([]any); !isList {
			t.Errorf("%s is %v, no list", list, raw[list])
		}
	}
}

// Rows to who is not there are told, whatever kind of hop or name it is; rows to who is there, and to nothing, are not.
func TestTheTopologyTellsOfHopsThatNobodyReads(t *testing.T) {
	table := routetable.New()
	h, _ := watchedOn(t, table, false)
	for pattern, address := range map[string]string{
		"event:req/Saved": "link:backup", "COLOSSUS": "link:backup", "HAL9000": "event-conn:Nobody", "MULTIVAC": "event-conn:Mail", "GUARDIAN": "null", "SKYNET": "event:req/Lost", "JOSHUA": "event:req/SendMail",
	} {
		if _, err := table.Add(pattern, address); err != nil {
			t.Fatal(err)
		}
	}
	var v view
	if err := json.Unmarshal(ask(h, "/topology", "").Body.Bytes(), &v); err != nil {
		t.Fatal(err)
	}
	slices.Sort(v.Unread)
	if want := []string{"event-conn:Nobody", "event:req/Lost", "link:backup"}; !slices.Equal(v.Unread, want) {
		t.Errorf("got %q, want %q", v.Unread, want)
	}
}

func TestHealthAsJSON(t *testing.T) {
	h, _ := watched(t, false)
	var v healthView
	if err := json.Unmarshal(ask(h, "/edri/health", "").Body.Bytes(), &v); err != nil {
		t.Fatal(err)
	}
	s := v.Data.Statuses
	if v.Status != "OK" {
		t.Errorf("the status is %q, want OK", v.Status)
	}
	if len(s) != 1 || s[0].Name != "Mail" || s[0].Status != "OK" {
		t.Fatalf("the statuses are %+v, want only Mail, OK", s)
	}
	if s[0].LastReply == nil || string(s[0].Vitals) != `{"rss":5}` || s[0].Exceptions == nil {
		t.Errorf(`Mail is %+v, want a last reply, the vitals {"rss":5} and a list of exceptions`, s[0])
	}
}

func TestHealthNamesAHopThatIsDown(t *testing.T) {
	table := routetable.New()
	core := admin.New(table, admin.Options{})
	node := dataplane.New(core, dataplane.Options{})
	defer node.Stop(context.Background())
	router := events.New(core, events.Options{ID: node.ID()})
	defer router.Close()
	pages := &Topology{Table: table, Node: node, Events: router}
	notAMQP := httptest.NewServer(http.NotFoundHandler())
	defer notAMQP.Close()
	hop := "amqp://" + notAMQP.Listener.Addr().String()
	if _, err := table.Add("orders", hop, routetable.WithTimeout(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if v := pages.health(); v.Health != "OK" {
		t.Errorf("before the first message: %+v", v)
	}
	payload, _ := (&wire.Message{HasValue: true}).Append(nil)
	inlet, ended := node.NewInlet(dataplane.InletOptions{}), make(chan struct{}, 1)
	for v := pages.health(); v.Health != "ERROR" || v.Data.Statuses[0].Reason == ""; v = pages.health() {
		inlet.SendAs("orders", payload, func(dataplane.Outcome) { ended <- struct{}{} })
		inlet.Flush()
		<-ended
	}
	if v := pages.health(); v.Status != "OK" || v.Data.Statuses[0].Name != hop || v.Data.Statuses[0].Class != "hop" {
		t.Errorf("%+v", v)
	}
}
