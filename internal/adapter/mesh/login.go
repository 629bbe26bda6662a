package mesh

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func (c *conn) handleIdentity(f *wire.Frame) {
	if c.dialled != nil {
		c.refuse(f.ID, wire.StatusError, "already identified")
		return
	}
	if c.member != nil { // The member stream has already authenticated it.
		c.login.Name = c.member.name
		c.finishLoginStep(f, auth.Result{LoggedIn: true})
		return
	}
	name := wire.CleanName(string(f.Name))
	key, err := c.mesh.findKey(name)
	c.finishLoginStep(f, c.login.Identify(name, key, err))
}

func (c *conn) handleAttestation(f *wire.Frame) {
	name := wire.CleanName(string(f.Name))
	key, err := c.mesh.findKey(name)
	c.finishLoginStep(f, c.login.Attest(name, key, err, f.Key))
}

// finishLoginStep responds to an identity or attestation, and binds the name if the login is done.
func (c *conn) finishLoginStep(f *wire.Frame, r auth.Result) {
	switch {
	case r.LoggedIn:
		if reason := c.mesh.bindName(c, f.Data); reason != "" {
			c.login.Name = ""
			c.login.Attested = false
			c.refuse(f.ID, wire.StatusError, reason)
			return
		}
		if c.loginTimer != nil {
			c.loginTimer.Stop()
		}
		c.respond(f.ID, wire.StatusOK, c.mesh.exports(c.session.Load()))
		if c.session.Load().isRouter.Load() && c.member == nil {
			c.greetBroker()
		}
		c.assumeReactive()
		c.mesh.componentConnected(c.session.Load(), c)
	case r.Status == wire.StatusChallenge:
		c.respond(f.ID, wire.StatusChallenge, wire.AppendBytes(nil, r.Challenge))
	default:
		admin.AuditFailedLogin(c.mesh.core, wire.CleanName(string(f.Name)), c.from, "mesh: "+r.Reason)
		c.refuse(f.ID, r.Status, r.Reason)
		c.ending = r.Close
	}
}

// handleRegister stores a public key for a name.
func (c *conn) handleRegister(f *wire.Frame) {
	name := wire.CleanName(string(f.Name))
	pin, known := (*c.mesh.tenants.Load())[wire.TenantOf(name)]
	key, err := c.mesh.findKey(name)
	status, reason := c.login.MayRegister(name, known, auth.HasPIN(f, pin), key != nil || err != nil)
	if status == wire.StatusOK && c.mesh.keys.Count() >= c.mesh.opts.Names {
		status = wire.StatusError
		reason = tooManyNames
	}
	if status == wire.StatusOK {
		if err := c.mesh.keys.Add(name, f.Key, f.KeyType); err != nil {
			c.mesh.opts.Log.Warn("component key refused", "component", name, "error", err)
			status = wire.StatusError
			reason = "the key is refused"
		}
	}
	if status != wire.StatusOK {
		c.refuse(f.ID, status, reason)
		return
	}
	c.mesh.opts.Log.Info("component registered", "component", name, "from", c.from)
	c.respond(f.ID, wire.StatusOK, nil)
}

// handleUnregister deletes the peer's own key.
func (c *conn) handleUnregister(f *wire.Frame) {
	if !c.login.Attested {
		c.refuse(f.ID, wire.StatusError, "invalid operation")
		return
	}
	if err := c.mesh.keys.Remove(c.login.Name); err != nil {
		c.mesh.opts.Log.Error("failed to remove a component key", "component", c.login.Name, "error", err)
		c.refuse(f.ID, wire.StatusError, "the key cannot be removed")
		return
	}
	c.respond(f.ID, wire.StatusOK, nil)
}

// findKey returns the key of a component, or nil if it has none or the name is invalid.
func (m *Mesh) findKey(name string) (*auth.Key, error) {
	if wire.NameProblem(name) != "" {
		return nil, nil
	}
	key, err := m.keys.Find(name)
	if err != nil {
		m.opts.Log.Error("failed to read a component key", "component", name, "error", err)
	}
	return key, err
}

// authenticate checks an Authorization header and returns the name, or "" for an anonymous caller.
// Over HTTP a name can be authenticated only with a secret. A name without a secret is accepted
// only if it has no key and Options.Authenticated is off.
func (m *Mesh) authenticate(header string) (name string, attested bool, refusal string) {
	if header == "" {
		if m.isAuthenticated.Load() {
			return "", false, "authentication failed"
		}
		return "", false, ""
	}
	name, secret, ok := auth.ParseBasic(header)
	name = wire.CleanName(name)
	if !ok || wire.NameProblem(name) != "" {
		return "", false, "authentication failed"
	}
	key, err := m.findKey(name)
	needsProof := key != nil || m.isAuthenticated.Load()
	if err != nil || (secret == "" && needsProof) || (secret != "" && !key.HasSecret(secret)) {
		return "", false, "authentication failed"
	}
	if s := m.findSession(name); s != nil && s.connected.Load() {
		return "", false, "already connected"
	}
	return name, secret != "", ""
}

// bindName moves a connection from its anonymous session to the session of its login name. If it
// cannot, it returns the reason.
func (m *Mesh) bindName(c *conn, meta []byte) (reason string) {
	if c.member == nil && m.isMemberName(c.login.Name) {
		return "the name is reserved for the members of the cluster"
	}
	if !m.names.hold(c.login.Name, m.isAdmin(c.login.Name)) {
		return tooManyNames
	}
	c.claimName()
	s, old, reason := m.swapSession(c, isRouterMeta(meta))
	if reason != "" {
		m.names.release(c.login.Name)
		return reason
	}
	s.unlinking.Lock()
	m.unlink(s) // a router that replaces its connection starts afresh
	s.unlinking.Unlock()
	s.exposed.Clear()
	m.reviewExposed(s)
	old.releaseQueue()
	m.withdraw(old)
	if c.member == nil {
		s.replacing.Lock()
		defer s.replacing.Unlock()
		m.writeNameRoutes(s)
	}
	return ""
}

func (m *Mesh) swapSession(c *conn, router bool) (s, old *session, reason string) {
	name := c.login.Name
	m.mu.Lock()
	defer m.mu.Unlock()
	s = m.sessions[name]
	if s == nil {
		s = newSession(m, name)
		m.loadAcks(s)
		m.sessions[name] = s
	}
	if s.connected.Load() {
		if !m.opts.Overwrite && c.member == nil {
			return nil, nil, "already connected"
		}
		if other := s.currentConn(); other != nil {
			defer other.transport.close(overwritten, "replaced by a new connection of this name")
		}
	}
	old = c.session.Load()
	delete(m.sessions, old.name)
	old.detach(c)
	s.attach(c, router)
	c.setSession(s)
	if router {
		c.watch()
	}
	return s, old, ""
}

func (m *Mesh) componentConnected(s *session, c *conn) {
	if c.member != nil {
		return
	}
	m.native.noteComponent(s)
	m.opts.Log.Info("component connected", "component", s.name, "from", c.from)
	if s.named {
		c.publishComponentInfo("connection_up", s)
	}
}

// sessionDisconnected cleans up after a session has lost its connection.
func (m *Mesh) sessionDisconnected(s *session, c *conn) {
	if c.member != nil {
		m.saveAcks(s)
		return
	}
	if c.login.Name != "" {
		m.native.noteComponent(s)
	}
	if !s.named {
		m.withdraw(s)
		s.releaseQueue()
	} else {
		m.reviewExposed(s)
		m.saveAcks(s)
		if c.dialled == nil { // peer.run logs the loss of a dialled router
			m.opts.Log.Info("component disconnected", "component", s.name, "from", c.from)
		}
	}
	c.publishComponentInfo("connection_down", s)
}

// publishComponentInfo publishes on component_info that a component has connected or left.
func (c *conn) publishComponentInfo(event string, s *session) {
	data := wire.AppendText(wire.AppendText([]byte{wire.MajorArray<<5 | 1, wire.MajorMap<<5 | 2}, "event"), event)
	c.publishNotice(s, "component_info", wire.AppendText(wire.AppendText(data, "cid"), s.name))
}

// SetAuthenticated replaces Options.Authenticated. Turning it on closes the connections that were
// accepted before, since their peers were not asked for a proof.
func (m *Mesh) SetAuthenticated(on bool) {
	if was := m.isAuthenticated.Swap(on); was || !on {
		return
	}
	m.mu.Lock()
	open := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	for _, c := range open {
		if !c.isTrustedLink() {
			c.transport.close(goingAway, "a login is required now")
		}
	}
}

// requireLogin gives the peer a limited time to authenticate. Rembus.jl waits for an unsolicited
// challenge (the greeting), while rembus.js crashes on the greeting's 8-byte id. The greeting is
// therefore sent after a delay, and only if the peer has sent neither an identity nor a 16-byte id.
func (c *conn) requireLogin() {
	challenge := wire.AppendBytes(nil, c.login.Require())
	c.greetTimer = time.AfterFunc(c.mesh.opts.GreetingWait, func() { c.respond(connectionID, wire.StatusChallenge, challenge) })
	c.loginTimer = time.AfterFunc(c.mesh.opts.ChallengeTimeout, func() { c.transport.Abort(errChallenge) })
}

func (c *conn) cancelGreeting() {
	if c.greetTimer != nil {
		c.greetTimer.Stop()
	}
}

var errChallenge = errors.New("the peer has not answered the challenge in time")

// connectionID is the fixed id that Rembus gives to an unsolicited challenge.
var connectionID, _ = wire.MakeID([]byte{0xef, 0xbe, 0xad, 0xde, 0x78, 0x56, 0x34, 0x12})
