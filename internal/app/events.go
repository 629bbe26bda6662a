package app

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/duration"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/base/yamlsyntax"
	"github.com/fingerpost/fingerpost/internal/web"
)

// Events configures the event router.
type Events struct {
	// Window is how long events are retained for replay. With `links` it must be at least `10s`.
	Window Duration `yaml:"window"`
	// WindowBytes limits the size of the retained events. At least `1MiB`.
	WindowBytes Size `yaml:"windowBytes"`
	// Mailbox is how long events are retained for a disconnected EDRI application with a fixed
	// name. All mailboxes together may use another `windowBytes`.
	Mailbox Duration `yaml:"mailbox"`
	// Soft is the length of a component's send queue at which it is reported as slow. The default
	// is lowered to `hard` if that is less.
	Soft int `yaml:"soft"`
	// Hard is the queue length at which a component is disconnected. If it reconnects within
	// `window`, it can replay what it missed.
	Hard int `yaml:"hard"`
	// Stall is how long a write to a component may take before `/topology` shows it as stalled.
	Stall Duration `yaml:"stall"`
	// HealthEvery is the interval between health checks.
	HealthEvery Duration `yaml:"healthEvery"`
	// HealthLimit is how many health checks a component may miss. Missing more puts it in the state
	// ERROR, and missing half as many puts it in WARNING.
	HealthLimit int `yaml:"healthLimit"`
	// InfoEvery is the interval between log lines that count the retained events.
	InfoEvery Duration `yaml:"infoEvery"`
	// Topology serves the console and the page `/topology`. Default: `true`, unless the variable
	// `ENVIRONMENT` is `production`.
	Topology *bool `yaml:"topology"`
	// Tokens is a YAML file that lists bearer tokens. An entry has a `token`; a `name` for the log;
	// the pattern lists `names` (of components), `subscribe`, `send` and `shareable`, which allow
	// everything if left out; and `link: true` for a router. Without the file only local clients
	// may connect, and only while the HTTP listener allows ANONYMOUS.
	Tokens string `yaml:"tokens" form:"secret"`
	// Restart lists the commands that restart lost components. A command is run only if its
	// component asked for `restart: router`.
	Restart []EventRestart `yaml:"restart"`
	// Links lists other routers with which to exchange events of shareable types. If either
	// environment variable is set, it adds one more router, whose host and port default to
	// `localhost:8899`.
	Links []EventLink `yaml:"links"`
}

// EventLink is another event router to connect to.
type EventLink struct {
	// URL is `ws://HOST:PORT/router/link`, or the same with `wss`. Default: required.
	URL string `yaml:"url"`
	// Token is the token to log in with.
	Token Secret `yaml:"token"`
	// TokenFile is short for `token: {file: PATH}`.
	TokenFile string `yaml:"tokenFile"`
}

// EventRestart says how to start a component again.
type EventRestart struct {
	// Name is the component's name. Default: required.
	Name string `yaml:"name"`
	// Command is the program and its arguments. It is run without a shell. Default: required.
	Command []string `yaml:"command" form:"command"`
}

const (
	minEventTime = Duration(10 * time.Millisecond) // the minimum for windows and intervals
	defaultHard  = 5000
)

// check says what is wrong, and under which key.
func (e *Events) check() (key string, err error) {
	for _, d := range []struct {
		key string
		of  Duration
	}{{".window", e.Window}, {".mailbox", e.Mailbox}, {".stall", e.Stall}, {".healthEvery", e.HealthEvery}, {".infoEvery", e.InfoEvery}} {
		if d.of < 0 || (d.of > 0 && d.of < minEventTime) {
			return d.key, fmt.Errorf("%v is out of range: at least %v, or 0 for the default",
				time.Duration(d.of), time.Duration(minEventTime))
		}
	}
	switch {
	case e.Soft < 0 || e.Soft > 1<<24:
		return ".soft", fmt.Errorf("%d is out of range: up to %d", e.Soft, 1<<24)
	case e.Hard < 0 || e.Hard > 1<<24:
		return ".hard", fmt.Errorf("%d is out of range: up to %d", e.Hard, 1<<24)
	case e.Soft > cmp.Or(e.Hard, defaultHard):
		return ".soft", fmt.Errorf("%d is above the hard limit, %d: lower events.soft, or raise events.hard",
			e.Soft, cmp.Or(e.Hard, defaultHard))
	case e.HealthLimit < 0 || e.HealthLimit > 1000:
		return ".healthLimit", fmt.Errorf("%d is out of range: up to 1000", e.HealthLimit)
	case (e.WindowBytes != 0 && e.WindowBytes < 1<<20) || e.WindowBytes > 1<<40:
		return ".windowBytes", fmt.Errorf("%d is out of range: 1MiB to 1024GiB", e.WindowBytes)
	}
	if len(e.Links) > 0 && e.Window != 0 && time.Duration(e.Window) < events.LeastLinkWindow {
		return ".window", fmt.Errorf("%v is too short for links to other routers: at least %v, so that events are retained while a link reconnects",
			time.Duration(e.Window), events.LeastLinkWindow)
	}
	for i, r := range e.Restart {
		if r.Name == "" || len(r.Command) == 0 || r.Command[0] == "" {
			return fmt.Sprintf(".restart[%d]", i), errors.New("write {name: NAME, command: [PROGRAM, ARGUMENT…]}")
		}
	}
	for i, l := range e.Links {
		if !isLinkURL(l.URL) {
			return fmt.Sprintf(".links[%d].url", i), errors.New("write ws://HOST:PORT/router/link, or wss://")
		}
	}
	return "", nil
}

func isLinkURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "ws" && u.Scheme != "wss") || u.Hostname() == "" || u.User != nil {
		return false
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return err == nil && port != 0
}

// Environment overrides the file's events settings with environment variables. A
// FINGERPOST_EVENTS_… variable takes precedence over EDRI's name for the same setting. An empty
// variable counts as unset.
func (c *Config) Environment(lookup func(string) (string, bool)) error {
	e := &c.Events
	for _, v := range []struct {
		ours, edri string
		set        func(string) error
	}{
		{"WINDOW", "EDRI_CACHE_TIMEOUT", e.Window.set},
		{"WINDOW_BYTES", "", e.WindowBytes.set},
		{"MAILBOX", "", e.Mailbox.set},
		{"INFO_EVERY", "EDRI_CACHE_INFO_MESSAGE", e.InfoEvery.set},
		{"SOFT", "EDRI_ROUTER_OUTBOUND_QUEUE_SOFT_LIMIT", setInt(&e.Soft)},
		{"HARD", "EDRI_ROUTER_OUTBOUND_QUEUE_HARD_LIMIT", setInt(&e.Hard)},
		{"STALL", "EDRI_ROUTER_OUTBOUND_STALL_SECONDS", e.Stall.set},
		{"HEALTH_EVERY", "EDRI_HEALTH_CHECK_TIMEOUT", e.HealthEvery.set},
		{"HEALTH_LIMIT", "EDRI_HEALTH_CHECK_FAILURE_LIMIT", setInt(&e.HealthLimit)},
		{"TOPOLOGY", "EDRI_API_ENABLE_TOPOLOGY", setBool(&e.Topology)},
	} {
		name := "FINGERPOST_EVENTS_" + v.ours
		text, _ := lookup(name)
		if text == "" && v.edri != "" {
			name = v.edri
			text, _ = lookup(name)
		}
		if text == "" {
			continue
		}
		if err := v.set(text); err != nil {
			return fmt.Errorf("environment %s: %w", name, err)
		}
		if key, err := e.check(); err != nil && strings.EqualFold(key, "."+strings.ReplaceAll(v.ours, "_", "")) {
			return fmt.Errorf("environment %s: %w", name, err)
		}
	}
	host, _ := lookup("EDRI_SWITCH_HOST")
	port, _ := lookup("EDRI_SWITCH_PORT")
	if host != "" || port != "" {
		l := EventLink{URL: "ws://" + net.JoinHostPort(cmp.Or(host, "localhost"), cmp.Or(port, "8899")) + "/router/link"}
		if !isLinkURL(l.URL) {
			return fmt.Errorf("environment EDRI_SWITCH_HOST, EDRI_SWITCH_PORT: %q, %q is not a valid host and port", host, port)
		}
		e.Links = append(e.Links, l)
	}
	if text, _ := lookup("ENVIRONMENT"); e.Topology == nil && strings.EqualFold(text, "production") {
		e.Topology = new(bool)
	}
	return nil
}

// set parses a duration from an environment variable: 30s, or a number of seconds.
func (d *Duration) set(text string) error {
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 0 && seconds < 1e9 {
		*d = Duration(seconds * float64(time.Second))
		return nil
	}
	v, err := duration.Parse(text)
	if err != nil || v < 0 {
		return fmt.Errorf("%q is not a duration of up to 2562047h: write 30s, or a number of seconds", text)
	}
	*d = Duration(v)
	return nil
}

func (s *Size) set(text string) error {
	if s.UnmarshalYAML(&yaml.Node{Value: text}) != nil {
		return fmt.Errorf("%q is not a size: write 256MiB or a number of bytes", text)
	}
	return nil
}

func setInt(n *int) func(string) error {
	return func(text string) (err error) {
		if *n, err = strconv.Atoi(text); err != nil {
			return fmt.Errorf("%q is not a number", text)
		}
		return nil
	}
}

func setBool(b **bool) func(string) error {
	return func(text string) error {
		v := strings.EqualFold(text, "true") || text == "1"
		if !v && !strings.EqualFold(text, "false") && text != "0" {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		*b = &v
		return nil
	}
}

// token is an entry of the tokens file. The lists hold patterns, as in a table. An omitted list
// allows everything.
type token struct {
	Token     string    `yaml:"token"`
	Name      string    `yaml:"name"`      // the token's name in the log
	Names     *[]string `yaml:"names"`     // the component names that it may use
	Subscribe *[]string `yaml:"subscribe"` // event:req/TYPE, event:res/TYPE
	Send      *[]string `yaml:"send"`
	Shareable *[]string `yaml:"shareable"` // event:req/TYPE
	Link      bool      `yaml:"link"`      // the token may be used by another router

	account *events.Account
	sum     [sha256.Size]byte
}

// readTokens reads the file of tokens.
func readTokens(file string) ([]token, error) {
	if file == "" {
		return nil, nil
	}
	text, err := readSecret(file)
	if err != nil {
		return nil, err
	}
	var doc yaml.Node
	var list []token
	err = yaml.Unmarshal(text, &doc)
	if err == nil && len(doc.Content) != 1 {
		// Without tokens, every local client is admitted.
		err = errors.New("no list of tokens in it: [{token: …, name: …}]")
	}
	if err == nil {
		if err = checkKeys(doc.Content[0], reflect.TypeOf(list), "tokens", valueRules{isOff: true}); err == nil {
			err = doc.Decode(&list)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, yamlsyntax.Explain(text, err))
	}
	for i := range list {
		if err := list[i].prepare(); err != nil {
			return nil, fmt.Errorf("%s: token %d: %w", file, i+1, err)
		}
	}
	return list, nil
}

func (t *token) prepare() error {
	if len(t.Token) < 8 {
		return errors.New("token: it must have at least 8 bytes")
	}
	t.sum = sha256.Sum256([]byte(t.Token))
	t.account = &events.Account{Name: t.Name, Link: t.Link}
	for _, list := range []struct {
		patterns *[]string
		to       **access.Grants
	}{{t.Names, &t.account.Names}, {t.Subscribe, &t.account.Subscribe}, {t.Send, &t.account.Send}, {t.Shareable, &t.account.Shareable}} {
		if list.patterns == nil {
			continue
		}
		var err error
		if *list.to, err = access.NewGrants(*list.patterns); err != nil {
			return err
		}
	}
	return nil
}

// authorizer identifies requests by their tokens. It is nil if there are none, which admits local peers.
func authorizer(tokens []token) func(*http.Request) (*events.Account, error) {
	if len(tokens) == 0 {
		return nil
	}
	return func(r *http.Request) (*events.Account, error) {
		given, isBearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		if !isBearer {
			given = r.URL.Query().Get("token")
		}
		sum := sha256.Sum256([]byte(given))
		var found *events.Account
		for i := range tokens {
			if subtle.ConstantTimeCompare(sum[:], tokens[i].sum[:]) == 1 {
				found = tokens[i].account
			}
		}
		if found != nil {
			return found, nil
		}
		return nil, errors.New("a token is required: Authorization: Bearer TOKEN, or ?token=TOKEN")
	}
}

// eventLinks reads the tokens of the links to other routers.
func (c *Config) eventLinks() (links []events.Link, err error) {
	for i, l := range c.Events.Links {
		token := ""
		if l.TokenFile != "" {
			if token, err = readPassword(l.TokenFile); err != nil {
				return nil, c.at(fmt.Sprintf("events.links[%d].tokenFile", i), err)
			}
		}
		links = append(links, events.Link{URL: l.URL, Token: token})
	}
	return links, nil
}

// startEvents creates the event router. Its components connect through the HTTP listener.
func (a *App) startEvents(core *admin.Core, id string) error {
	c := &a.config.Events
	tokens, err := readTokens(c.Tokens)
	if err != nil {
		return &ConfigError{a.config.at("events.tokens", err)}
	}
	takers := ""
	if a.config.State != "" {
		takers = filepath.Join(a.config.State, "event-routers")
	}
	restart := map[string][]string{}
	for _, r := range c.Restart {
		restart[r.Name] = r.Command
	}
	a.events = events.New(core, events.Options{
		ID: id, Window: time.Duration(c.Window), WindowBytes: int(c.WindowBytes), Soft: c.Soft, Hard: c.Hard, Stall: time.Duration(c.Stall),
		HealthEvery: time.Duration(c.HealthEvery), HealthLimit: c.HealthLimit, InfoEvery: time.Duration(c.InfoEvery),
		Restart: restart, Origins: a.config.HTTP.Origins, Authorize: authorizer(tokens), Trust: a.eventsTrust, Log: a.log,
		Memory: a.Budget().Account("events"), Name: a.config.lastingName(id), TakersFile: takers, Mailbox: time.Duration(c.Mailbox),
		InCluster: a.config.inCluster(),
	})
	return a.events.Attach(a.node)
}

// dialEventLinks connects to the linked routers. The outbox must be open, since their events may go
// into it. A member must know the other members, since only one of them routes those events.
func (a *App) dialEventLinks() error {
	links, err := a.config.eventLinks()
	if err != nil {
		return &ConfigError{err}
	}
	for _, l := range links {
		a.events.Dial(l)
	}
	return nil
}

// topology returns the parts of the router that the pages of the HTTP listener show.
func (a *App) topology() *web.Topology {
	shown := a.config.Events.Topology
	t := &web.Topology{
		Name: a.node.Name(), ID: a.node.ID(), Version: Version, Table: a.table, Core: a.core, Node: a.node, Events: a.events, Relay: a.relay, Mesh: a.mesh, Hidden: shown != nil && !*shown,
	}
	if t.Hidden && a.config.HTTP.on() {
		a.log.Info("the console and /topology are turned off",
			"do", "set events.topology to true; its default is false if ENVIRONMENT is production")
	}
	if a.components != nil {
		t.Broker = a.components.Broker
	}
	return t
}

// eventsTrust says who may connect for events without a token: nobody, if HTTP needs a login.
func (a *App) eventsTrust() trust.Policy {
	policy := a.node.Trust()
	policy.DistrustLoopback = policy.DistrustLoopback || a.secret.httpLogin.Load()
	return policy
}
