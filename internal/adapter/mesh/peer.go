package mesh

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// PeerOptions say how another router is connected to. URL and As are needed.
type PeerOptions struct {
	URL       string        // ws://, wss://, tcp:// or tls://HOST:PORT
	As        string        // the name that is said there
	Failovers []string      // URLs that are tried in turn while the first is away
	Period    time.Duration // the longest delay between two tries; 0 is 1 s

	TLS    *tls.Config   // of wss and tls; nil: the system's authorities
	Key    crypto.Signer // proves the name: RSA or ECDSA; nil: Secret
	Secret string        // proves the name; empty: it cannot be
}

// peer is a router that we connect to, again and again.
type peer struct {
	m       *Mesh
	opts    PeerOptions
	name    string // of its twin here
	wasLost bool   // it was lost, or never there

	url string // that is connected to

	// Owned by the reader of its link.
	token        amqpToken
	proven       []byte // the challenge that was answered
	identifiedOK bool   // the name is taken
	waiting      map[wire.ID]func(c *conn, f *wire.Frame)
	exports      []byte
	superseded   map[string]map[string]bool // by subscribe and expose: what commands told of since the exports, until the setup is answered
}

// noteCommand notes that a command has told of a topic.
func (p *peer) noteCommand(kind, topic string) {
	if p.exports == nil {
		return
	}
	if p.superseded[kind] == nil {
		p.superseded[kind] = map[string]bool{}
	}
	p.superseded[kind][topic] = true
}

// mergeExports leaves out of what was exported what commands have told of since, and adds of that what is there.
func (p *peer) mergeExports(kind string, exported []string, is func(topic string) bool) []string {
	exported = slices.DeleteFunc(exported, func(topic string) bool { return p.superseded[kind][topic] })
	for topic := range p.superseded[kind] {
		if is(topic) {
			exported = append(exported, topic)
		}
	}
	return exported
}

const peerPort = "8338"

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
	if o.Period == 0 {
		o.Period = time.Second
	}
	p := &peer{m: m, opts: o, name: o.As}
	m.mu.Lock()
	defer m.mu.Unlock()
	rid := o.As + "@" + o.URL
	if m.dialledNames[rid] {
		return fmt.Errorf("%s is connected to already, as %s", o.URL, o.As)
	}
	if m.dialledNames[p.name] { // one of several
		p.name = rid
	}
	m.dialledNames[p.name], m.dialledNames[rid] = true, true
	m.running.Go(p.run)
	return nil
}

// CheckPeer says what is wrong with the URL of a peer, else gives it with its port.
func CheckPeer(url string) (whole string, err error) {
	scheme, address, err := peerAddress(url)
	return scheme + "://" + address, err
}

// CheckName says why something cannot be the name of a component or router.
func CheckName(name string) error {
	switch bad := wire.NameProblem(name); {
	case bad != "":
		return fmt.Errorf("%q is no name: %s", name, bad)
	case !wire.IsNamed(name):
		return fmt.Errorf("%q is no name: digits alone, and a UUID, are of those that have none", name)
	}
	return nil
}

// peerAddress gives scheme and host:port of a peer's URL.
func peerAddress(text string) (scheme, address string, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || !slices.Contains([]string{"ws", "wss", "tcp", "tls"}, u.Scheme) {
		return "", "", fmt.Errorf("peer %q: write ws://HOST:PORT, wss://, tcp:// or tls://", text)
	}
	port := u.Port()
	if port == "" {
		port = map[bool]string{true: peerPort, false: "8337"}[u.Scheme[0] == 'w']
	}
	switch n, err := strconv.ParseUint(port, 10, 16); {
	case err != nil || n == 0:
		return "", "", fmt.Errorf("peer %q: the port is 1 to 65535", text)
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "", "", fmt.Errorf("peer %q: nothing more than %s://HOST:PORT; the name is said by as", text, u.Scheme)
	}
	return u.Scheme, net.JoinHostPort(u.Hostname(), port), nil
}

// run is the reconnection loop: the first URL, then the failovers, and again.
func (p *peer) run() {
	p.m.names.hold(p.name, true)
	told := false
	retry := backoff.Backoff{First: p.opts.Period, Max: p.opts.Period}
	for first := true; ; {
		for i, u := range append([]string{p.opts.URL}, p.opts.Failovers...) {
			if !first && !retry.Wait(p.m.ctx) {
				return
			}
			first = false
			t, err := p.dial(u)
			if err == nil {
				p.m.opts.Log.Info("connected to a router", "url", u, "as", p.opts.As)
				if i == 0 && p.wasLost && len(p.opts.Failovers) > 0 {
					p.m.disconnectClients()
				}
				err, told = p.m.serve(t, p), false
			}
			p.wasLost = true
			if p.m.ctx.Err() != nil {
				return
			}
			if !told { // once for each outage
				p.m.opts.Log.Warn("a router is away", "url", u, "error", err)
				told = true
			}
			if i > 0 && err == nil {
				break
			}
		}
	}
}

const dialWait = 10 * time.Second

func (p *peer) dial(text string) (transport, error) {
	scheme, address, err := peerAddress(text)
	if err != nil {
		return nil, err
	}
	p.url = text
	ctx, cancel := context.WithTimeout(p.m.ctx, dialWait)
	defer cancel()
	o := &p.m.opts
	if scheme[0] == 'w' {
		c, err := websocket.Dial(ctx, scheme+"://"+address+"/", websocket.DialOptions{TLS: p.opts.TLS, Conn: o.webSocket()})
		if err != nil {
			return nil, err
		}
		return webTransport{c}, nil
	}
	nc, err := p.dialPlain(ctx, scheme, address)
	if err != nil {
		return nil, err
	}
	return newTCPTransport(nc, o), nil
}

// disconnectClients ends the connections of others, where this router has been their failover: they go back to the first too.
func (m *Mesh) disconnectClients() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if c.dialled == nil {
			defer c.transport.close(goingAway, "the first router is back")
		}
	}
}

var errTaken = errors.New("a component has the name by which a router is connected to")

// identify says who we are. Called by the link's reader before it reads.
func (p *peer) identify(c *conn) error {
	p.waiting, p.exports, p.proven, p.identifiedOK = map[wire.ID]func(*conn, *wire.Frame){}, nil, nil, false
	c.login.Name = p.name
	if _, _, reason := p.m.swapSession(c, true); reason != "" {
		return errTaken
	}
	p.request(c, &wire.Frame{Type: wire.Identity, Name: []byte(p.opts.As), Data: p.m.ports()}, p.handleLoginResponse)
	c.flush()
	return nil
}

// ports is the map of ports that this router listens on: it tells that we are one.
func (m *Mesh) ports() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	ports := map[string]uint64{}
	for _, l := range m.listeners {
		kind := "tcp"
		if l.web != nil {
			kind = "ws"
		}
		if _, port, err := net.SplitHostPort(l.ln.Addr().String()); err == nil && ports[kind] == 0 {
			ports[kind], _ = strconv.ParseUint(port, 10, 16)
		}
	}
	if len(ports) == 0 {
		ports["ws"] = 0 // a router all the same
	}
	b := wire.AppendHead(nil, wire.MajorMap, uint64(len(ports)))
	for _, kind := range []string{"tcp", "ws"} {
		if port, ok := ports[kind]; ok {
			b = wire.AppendHead(wire.AppendText(b, kind), wire.MajorUint, port)
		}
	}
	return b
}

// request sends a request of our own; answer gets what comes back.
func (p *peer) request(c *conn, f *wire.Frame, answer func(c *conn, f *wire.Frame)) {
	p.requestWithID(wire.NewID(), c, f, answer)
}

// requestWithID is ask with an id.
func (p *peer) requestWithID(id wire.ID, c *conn, f *wire.Frame, answer func(c *conn, f *wire.Frame)) {
	f.ID, f.HasID = id, true
	p.waiting[id] = answer
	c.reply(f)
}

// handleResponse takes the answer to one of ours; false where it is none (sendto_origin).
func (p *peer) handleResponse(c *conn, f *wire.Frame) bool {
	take := p.waiting[f.ID.Bare()]
	if take == nil && f.ID.Bare() == connectionID && f.Status == wire.StatusChallenge {
		take = p.handleLoginResponse // the router takes nobody without a proof (await_challenge)
	}
	if take == nil {
		return false
	}
	delete(p.waiting, f.ID.Bare())
	take(c, f)
	return true
}

// handleLoginResponse goes on when the name is taken: it proves it, or tells what we have. A router that takes nobody without a proof challenges first, and may
// answer the identity with the same challenge, or when that is answered; or not at all.
func (p *peer) handleLoginResponse(c *conn, f *wire.Frame) {
	switch f.Status {
	case wire.StatusOK:
		if p.identifiedOK {
			return
		}
		p.identifiedOK = true
		p.exports, p.superseded, p.token = append([]byte{}, f.Data...), map[string]map[string]bool{}, newToken()
		p.request(c, &wire.Frame{Type: wire.Admin, Name: []byte("__config__"), Data: p.m.setupCommand(c.session.Load(), p.token)}, p.handleSetupResponse)
	case wire.StatusChallenge:
		challenge, _, err := wire.ReadBytes(f.Data)
		if err == nil && p.proven != nil && bytes.Equal(challenge, p.proven) {
			return
		}
		p.proven = bytes.Clone(challenge)
		proof, err2 := auth.Prove(challenge, p.opts.As, p.opts.Key, p.opts.Secret)
		if err = cmp.Or(err, err2); err != nil {
			p.m.opts.Log.Error("a router wants a proof", "url", p.opts.URL, "as", p.opts.As, "error", err)
			c.ending = true
			return
		}
		id := wire.NewID()
		if f.ID.Bare() == connectionID {
			id = connectionID
		}
		p.requestWithID(id, c, &wire.Frame{Type: wire.Attestation, Name: []byte(p.opts.As), Key: proof, Data: p.m.ports()}, p.handleLoginResponse)
	default:
		p.m.opts.Log.Error("a router refuses our name", "url", p.opts.URL, "as", p.opts.As, "status", uint64(f.Status), "answer", short(f.Data))
		c.ending = true
	}
}

// short is the beginning of an answer, as JSON, for the log.
func short(item []byte) string {
	b, _ := wire.AppendItemJSON(nil, item)
	return string(b[:min(len(b), 200)])
}

// setupCommand is the command setup: all that others than the peer have here, and the key by which we come for AMQP.
func (m *Mesh) setupCommand(s *session, token amqpToken) []byte {
	exposed, subscribed := m.initialAnnouncement(s)
	b := wire.AppendText(wire.AppendText([]byte{wire.MajorMap<<5 | 3}, "cmd"), "setup")
	b = wire.AppendTexts(wire.AppendText(b, "exposers"), exposed)
	b = wire.AppendTexts(wire.AppendText(b, "subscribers"), subscribed)
	if m.opts.Server { // no router that others could reach anything by
		return b
	}
	b[0] += 2
	b = wire.AppendBytes(wire.AppendText(b, "amqp"), token[:])
	return wire.AppendUint64(wire.AppendText(b, advertiseCommand), m.routerID)
}

// handleSetupResponse takes the answer of setup: a router of our kind gives its mark in it. Of another kind, what it has said to the identity are its topics (update_tables),
// and it is asked for its publishes.
func (p *peer) handleSetupResponse(c *conn, f *wire.Frame) {
	s := c.session.Load()
	if f.Status != wire.StatusOK {
		p.m.opts.Log.Error("a router refuses our topics", "url", p.opts.URL, "as", p.opts.As, "status", uint64(f.Status))
		c.ending = true
		return
	}
	if mark, token := parseSetupResponse(f.Data); mark != 0 {
		if token {
			url, key := p.url, p.token
			s.neighbour.Store(p.m.newNeighbour(s, func(ctx context.Context) (net.Conn, error) { return p.dialAMQP(ctx, url, key) }))
		}
		p.m.native.addNeighbour(s, mark)
		return
	}
	exposed, subscribed, err := parseExports(p.exports)
	if err != nil {
		p.m.opts.Log.Warn("a router's topics cannot be read", "url", p.opts.URL, "error", err)
	}
	exposed = p.mergeExports("expose", exposed, func(topic string) bool {
		r, ok := p.m.methodRoute(s.name, topic)
		return ok && p.m.hasRoute(r)
	})
	subscribed = p.mergeExports("subscribe", subscribed, func(topic string) bool { return p.m.hasRoute(topicRoute(s.name, topic, 0)) })
	p.exports, p.superseded = nil, nil
	if refusal := p.m.replaceRoutes(s, exposed, subscribed); refusal != "" {
		p.m.opts.Log.Warn("a router's topics are not taken", "url", p.opts.URL, "reason", refusal)
	}
	p.request(c, adminOf("reactive"), func(*conn, *wire.Frame) {})
}

// adminOf makes a command of no arguments but status.
func adminOf(cmd string) *wire.Frame {
	b := wire.AppendText(wire.AppendText([]byte{wire.MajorMap<<5 | 2}, "cmd"), cmd)
	return &wire.Frame{Type: wire.Admin, Name: []byte("__config__"), Data: append(wire.AppendText(b, "status"), wire.True)}
}
