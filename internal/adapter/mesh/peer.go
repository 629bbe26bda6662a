package mesh

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// PeerOptions configure a connection to another router. URL and As are required.
type PeerOptions struct {
	URL       string        // ws://, wss://, tcp:// or tls://HOST:PORT
	As        string        // the name that this router logs in with
	Failovers []string      // tried in turn while URL is unreachable
	Period    time.Duration // the longest delay between attempts; 0 is 1 s

	TLS    *tls.Config   // used for wss and tls; nil trusts the system's CAs
	Key    crypto.Signer // an RSA or ECDSA key that proves the name
	Secret string        // proves the name if Key is nil
}

// peer dials another router and reconnects to it.
type peer struct {
	mesh    *Mesh
	opts    PeerOptions
	name    string // names its session on this router
	wasLost bool   // a connection has failed or ended before

	endpoint    endpoint                 // the one last dialled
	replacement atomic.Pointer[endpoint] // the one to dial next, after a silent router was left
	failure     atomic.Pointer[string]   // says why the link is down; nil if it is not

	dialMember func(context.Context) (net.Conn, error) // set if the router is another member of the cluster

	firstReached time.Time // set once, before the first connection is served

	// The connection's reader owns these fields.
	token        amqpToken
	refusal      error  // says why the login or the setup has failed
	proven       []byte // the challenge last answered
	identifiedOK bool   // the router has accepted the name
	waiting      map[wire.ID]func(c *conn, f *wire.Frame)
	exports      []byte
	superseded   map[string]map[string]bool // lists, by command, topics that changed during the setup
}

// noteCommand records that a command has superseded a topic's entry in the exports.
func (p *peer) noteCommand(kind, topic string) {
	if p.exports == nil {
		return
	}
	if p.superseded[kind] == nil {
		p.superseded[kind] = map[string]bool{}
	}
	p.superseded[kind][topic] = true
}

// mergeExports updates the topics that the peer listed at login with the commands that have arrived
// since. The function is reports whether a topic currently has a route.
func (p *peer) mergeExports(kind string, exported []string, is func(topic string) bool) []string {
	exported = slices.DeleteFunc(exported, func(topic string) bool { return p.superseded[kind][topic] })
	for topic := range p.superseded[kind] {
		if is(topic) {
			exported = append(exported, topic)
		}
	}
	return exported
}

// These are the default ports of Rembus.
const (
	webSocketPort = "8338"
	tcpPort       = "8337"
)

// Connect connects to another router, and stays connected until Stop.
func (m *Mesh) Connect(o PeerOptions) error {
	if err := CheckName(o.As); err != nil {
		return err
	}
	for _, u := range append([]string{o.URL}, o.Failovers...) {
		if _, err := CheckPeer(u); err != nil {
			return err
		}
	}
	o.Period = cmp.Or(o.Period, time.Second)
	p := &peer{mesh: m, opts: o, name: o.As}
	m.mu.Lock()
	defer m.mu.Unlock()
	rid := o.As + "@" + o.URL
	if m.dialledNames[rid] {
		return fmt.Errorf("%s is already connected, as %s", o.URL, o.As)
	}
	if m.dialledNames[p.name] { // several peers use the same As
		p.name = rid
	}
	m.dialledNames[p.name] = true
	m.dialledNames[rid] = true
	m.configured = append(m.configured, p)
	m.running.Go(p.run)
	return nil
}

// CheckPeer validates the URL of a peer and returns it with an explicit port.
func CheckPeer(url string) (whole string, err error) {
	scheme, address, err := peerAddress(url)
	return scheme + "://" + address, err
}

// CheckName validates the name of a component or router.
func CheckName(name string) error {
	switch bad := wire.NameProblem(name); {
	case bad != "":
		return fmt.Errorf("%q is not a valid name: %s", name, bad)
	case !wire.IsNamed(name):
		return fmt.Errorf("%q is not a valid name: numbers and UUIDs are reserved for anonymous components", name)
	}
	return nil
}

func peerAddress(text string) (scheme, address string, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || !slices.Contains([]string{"ws", "wss", "tcp", "tls"}, u.Scheme) {
		return "", "", fmt.Errorf("peer %q: write ws://HOST:PORT, wss://, tcp:// or tls://", text)
	}
	defaultPort := tcpPort
	if u.Scheme == "ws" || u.Scheme == "wss" {
		defaultPort = webSocketPort
	}
	port := cmp.Or(u.Port(), defaultPort)
	switch n, err := strconv.ParseUint(port, 10, 16); {
	case err != nil || n == 0:
		return "", "", fmt.Errorf("peer %q: the port is 1 to 65535", text)
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "", "", fmt.Errorf("peer %q: write only %s://HOST:PORT, and give the name in the key as", text, u.Scheme)
	}
	return u.Scheme, net.JoinHostPort(u.Hostname(), port), nil
}

func (p *peer) urls() []string { return append([]string{p.opts.URL}, p.opts.Failovers...) }

// run is the reconnection loop. It tries the primary URL and then each failover. The replacement of
// a silent router is tried out of turn, and at once.
func (p *peer) run() {
	p.mesh.names.hold(p.name, true)
	defer p.failure.Store(nil)
	told := false
	retry := backoff.Backoff{First: p.opts.Period, Max: p.opts.Period}
	urls := p.urls()
	p.endpoint = endpoint{url: urls[0]}
	for i := 0; p.awaitTurn(); {
		u := urls[i]
		t, err := p.dial(p.mesh.ctx, p.endpoint)
		if err == nil && p.mesh.opts.InCluster && p.mesh.listensAt(t.remote()) { // The members share one configuration.
			p.mesh.opts.Log.Info("a peer that is this member itself is ignored", "url", u)
			t.end()
			return
		}
		if err == nil {
			if p.firstReached.IsZero() {
				p.firstReached = time.Now()
			}
			p.mesh.opts.Log.Info("connected to a router", "url", u, "as", p.opts.As)
			if i == 0 && p.wasLost && len(p.opts.Failovers) > 0 {
				p.mesh.disconnectClients()
			}
			p.refusal = nil
			err = p.mesh.serve(t, p)
			err = cmp.Or(p.refusal, err)
			told = false
			p.setBroker(nil)
		}
		p.wasLost = true
		if p.mesh.ctx.Err() != nil {
			return
		}
		p.failure.Store(new(fmt.Sprintf("the mesh link to %s is down: %v", u, err)))
		if !told { // An outage gets only one warning.
			p.mesh.opts.Log.Warn("peer router unreachable", "url", u, "error", err)
			told = true
		}
		to := p.replacement.Swap(nil)
		if to != nil {
			i = slices.Index(urls, to.url)
			p.endpoint = *to
			continue
		}
		i = (i + 1) % len(urls)
		p.endpoint = endpoint{url: urls[i]}
		if !retry.Wait(p.mesh.ctx) {
			return
		}
	}
}

const dialWait = 10 * time.Second

func (p *peer) dial(ctx context.Context, to endpoint) (transport, error) {
	scheme, address, err := peerAddress(to.url)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialWait)
	defer cancel()
	o := &p.mesh.opts
	if scheme[0] == 'w' {
		c, err := websocket.Dial(ctx, scheme+"://"+address+"/", websocket.DialOptions{Address: to.address, TLS: p.opts.TLS, Conn: o.webSocket()})
		if err != nil {
			return nil, err
		}
		return webTransport{c}, nil
	}
	nc, err := p.dialPlain(ctx, scheme, address, to.address)
	if err != nil {
		return nil, err
	}
	return newTCPTransport(nc, o), nil
}

// disconnectClients closes the accepted connections, so that clients also return to the primary.
func (m *Mesh) disconnectClients() {
	m.mu.Lock()
	conns := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	for _, c := range conns {
		if c.dialled == nil {
			c.sendAway("the primary router is reachable again")
		}
	}
}

var errTaken = errors.New("a component uses the name of a peer router")

// identify starts the login. The reader calls it before its first read.
func (p *peer) identify(c *conn) error {
	p.waiting = map[wire.ID]func(*conn, *wire.Frame){}
	p.exports = nil
	p.proven = nil
	p.identifiedOK = false
	c.login.Name = p.name
	if _, _, reason := p.mesh.swapSession(c, true); reason != "" {
		return errTaken
	}
	p.request(c, &wire.Frame{Type: wire.Identity, Name: []byte(p.opts.As), Data: p.mesh.ports()}, p.handleLoginResponse)
	c.flush()
	return nil
}

// ports returns the map of listening ports, by which the peer recognises a router.
func (m *Mesh) ports() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	ports := map[string]uint64{}
	for _, l := range m.listeners {
		kind := "tcp"
		if l.web != nil {
			kind = "ws"
		}
		if _, port, err := net.SplitHostPort(l.listener.Addr().String()); err == nil && ports[kind] == 0 {
			ports[kind], _ = strconv.ParseUint(port, 10, 16)
		}
	}
	if len(ports) == 0 {
		ports["ws"] = 0 // an empty map would mark a component
	}
	b := wire.AppendHead(nil, wire.MajorMap, uint64(len(ports)))
	for _, kind := range []string{"tcp", "ws"} {
		if port, ok := ports[kind]; ok {
			b = wire.AppendHead(wire.AppendText(b, kind), wire.MajorUint, port)
		}
	}
	return b
}

// request sends a frame of this router, and calls answer with the response.
func (p *peer) request(c *conn, f *wire.Frame, answer func(c *conn, f *wire.Frame)) {
	p.requestWithID(wire.NewID(), c, f, answer)
}

func (p *peer) requestWithID(id wire.ID, c *conn, f *wire.Frame, answer func(c *conn, f *wire.Frame)) {
	f.ID = id
	f.HasID = true
	p.waiting[id] = answer
	c.reply(f)
}

// handleResponse dispatches the response to a frame that p.request sent. It returns false for any
// other response.
func (p *peer) handleResponse(c *conn, f *wire.Frame) bool {
	take := p.waiting[f.ID.Bare()]
	if take == nil && f.ID.Bare() == connectionID && f.Status == wire.StatusChallenge {
		take = p.handleLoginResponse // the router requires a proof and challenges first
	}
	if take == nil {
		return false
	}
	delete(p.waiting, f.ID.Bare())
	take(c, f)
	return true
}

// handleLoginResponse answers a challenge, or sends setup once the name is accepted. A router that
// challenges first may repeat the challenge, or answer the identity late or never.
func (p *peer) handleLoginResponse(c *conn, f *wire.Frame) {
	switch f.Status {
	case wire.StatusOK:
		if p.identifiedOK {
			return
		}
		p.identifiedOK = true
		p.exports = append([]byte{}, f.Data...)
		p.superseded = map[string]map[string]bool{}
		p.token = newToken()
		s := c.session.Load()
		p.request(c, newAdminFrame(configTopic, p.mesh.setupCommand(s, p.token)), p.handleSetupResponse)
		s.setReactive(true)
		s.flush(c)
	case wire.StatusChallenge:
		challenge, _, err := wire.ReadBytes(f.Data)
		if err == nil && p.proven != nil && bytes.Equal(challenge, p.proven) {
			return
		}
		p.proven = bytes.Clone(challenge)
		proof, err2 := auth.Prove(challenge, p.opts.As, p.opts.Key, p.opts.Secret)
		if err = cmp.Or(err, err2); err != nil {
			p.mesh.opts.Log.Error("peer router requires authentication", "url", p.opts.URL, "as", p.opts.As, "error", err)
			p.refusal = fmt.Errorf("the peer requires authentication: %w", err)
			c.ending = true
			return
		}
		id := wire.NewID()
		if f.ID.Bare() == connectionID {
			id = connectionID
		}
		p.requestWithID(id, c, &wire.Frame{
			Type: wire.Attestation,
			Name: []byte(p.opts.As),
			Key:  proof,
			Data: p.mesh.ports(),
		}, p.handleLoginResponse)
	default:
		p.mesh.opts.Log.Error("peer router refused this router's name",
			"url", p.opts.URL, "as", p.opts.As, "status", uint64(f.Status), "answer", short(f.Data))
		p.refusal = fmt.Errorf("the peer refuses the name %s: %s", p.opts.As, short(f.Data))
		c.ending = true
	}
}

// short returns the start of a response as JSON, for the log.
func short(item []byte) string {
	b, _ := wire.AppendItemJSON(nil, item)
	return string(b[:min(len(b), 200)])
}

// setupCommand encodes setup: the topics and methods of everyone but the peer, and the AMQP token.
func (m *Mesh) setupCommand(s *session, token amqpToken) []byte {
	exposed, subscribed := m.initialAnnouncement(s)
	b := wire.AppendText(wire.AppendText([]byte{wire.MajorMap<<5 | 3}, "cmd"), "setup")
	b = wire.AppendTexts(wire.AppendText(b, "exposers"), exposed)
	b = wire.AppendTexts(wire.AppendText(b, "subscribers"), subscribed)
	if m.opts.Server { // a server relays nothing, so it is no native peer
		return b
	}
	b[0] += 2
	b = wire.AppendBytes(wire.AppendText(b, "amqp"), token[:])
	return wire.AppendUint64(wire.AppendText(b, advertiseCommand), m.routerID)
}

// handleSetupResponse completes the connection. A native peer responds with its router id. Any
// other router has listed its topics in response to the identity, and must be sent reactive.
func (p *peer) handleSetupResponse(c *conn, f *wire.Frame) {
	s := c.session.Load()
	if f.Status != wire.StatusOK {
		p.mesh.opts.Log.Error("peer router refused this router's topics", "url", p.opts.URL, "as", p.opts.As, "status", uint64(f.Status))
		p.refusal = fmt.Errorf("the peer refuses this router's topics: %s", short(f.Data))
		c.ending = true
		return
	}
	p.failure.Store(nil)
	c.isSetUp.Store(true)
	if id, hasAMQP := parseSetupResponse(f.Data); id != 0 {
		if hasAMQP {
			p.openNeighbour(s)
		} else {
			p.mesh.closeNeighbour(s)
		}
		p.mesh.native.addNeighbour(s, id)
		return
	}
	p.setBroker(c)
	exposed, subscribed, err := parseExports(p.exports)
	if err != nil {
		p.mesh.opts.Log.Warn("failed to read the topics of a peer router", "url", p.opts.URL, "error", err)
	}
	exposed = p.mergeExports("expose", exposed, func(topic string) bool {
		r, ok := p.mesh.methodRoute(s.name, topic)
		return ok && p.mesh.hasRoute(r)
	})
	subscribed = p.mergeExports("subscribe", subscribed, func(topic string) bool { return p.mesh.hasRoute(topicRoute(s.name, topic, 0)) })
	p.exports = nil
	p.superseded = nil
	if refusal := p.mesh.replaceRoutes(s, exposed, subscribed); refusal != "" {
		p.mesh.opts.Log.Warn("topics of a peer router refused", "url", p.opts.URL, "reason", refusal)
	}
	p.mesh.noteExposed(s, exposed...)
	c.greetBroker()
}
