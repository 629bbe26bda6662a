package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

type adminCommand struct {
	privileged bool // only admins may run it
	run        func(c *conn, f *wire.Frame, cmd *command) (wire.Status, []byte)
}

var adminCommands = map[string]adminCommand{
	"setup":                 {false, (*conn).handleSetup},
	"subscribe":             {false, (*conn).handleSubscribe},
	"unsubscribe":           {false, (*conn).handleUnsubscribe},
	"expose":                {false, (*conn).handleExpose},
	"unexpose":              {false, (*conn).handleUnexpose},
	"reactive":              {false, (*conn).handleReactive},
	"private_topic":         {true, (*conn).handleGrant},
	"public_topic":          {true, (*conn).handleGrant},
	"authorize":             {true, (*conn).handleGrant},
	"unauthorize":           {true, (*conn).handleGrant},
	"private_topics_config": {true, (*conn).handlePrivateTopicsConfig},
	"broker_config":         {true, (*conn).handleBrokerConfig},
	"load_config":           {true, (*conn).handleLoadConfig},
	"save_config":           {true, (*conn).handleSaveConfig},
	"shutdown":              {true, (*conn).handleShutdown},
	"enable_debug":          {true, (*conn).handleDebug},
	"disable_debug":         {true, (*conn).handleDebug},
	advertiseCommand:        {false, (*conn).handleAdvertisements},
	subscriptionsCommand:    {false, (*conn).handleSubscriptions},
	positionsCommand:        {false, (*conn).handlePositions},
	handoverCommand:         {false, (*conn).handleHandover},
}

// handleAdmin runs a Rembus admin command and responds to it.
func (c *conn) handleAdmin(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	c.flushBatch()
	c.detectDialect(f)
	status, data := c.runCommand(f)
	if status != wire.StatusOK {
		c.mesh.count.refused.Add(1)
	}
	c.respond(f.ID, status, data)
	c.session.Load().catchUp()
	return nil
}

func (c *conn) runCommand(f *wire.Frame) (wire.Status, []byte) {
	cmd, err := parseCommand(f.Data)
	if err != nil {
		return wire.StatusError, wire.AppendText(nil, "the command cannot be read")
	}
	if cmd.Cmd == nil {
		return wire.StatusError, nil
	}
	known, ok := adminCommands[*cmd.Cmd]
	switch {
	case !ok:
		return wire.StatusUnknownCommand, nil
	case known.privileged && !c.isAdmin():
		return wire.StatusError, nil
	}
	return known.run(c, f, &cmd)
}

// isAdmin reports whether the peer has an admin's name, and has either authenticated that name or
// connected from this machine.
func (c *conn) isAdmin() bool {
	return c.dialled == nil && c.login.Name != "" && c.mesh.isAdmin(c.login.Name) && (c.login.Attested || c.isLocal())
}

func commandResult(ok bool, refusal string) (wire.Status, []byte) {
	if ok {
		return wire.StatusOK, nil
	}
	return wire.StatusError, wire.AppendText(nil, refusal)
}

// runFlooded handles subscribe, unsubscribe, expose or unexpose. It floods the command to the other
// peers, and calls change to apply it to this router.
func (c *conn) runFlooded(f *wire.Frame, cmd *command, change func(s *session, topic string) bool, refusal string) (wire.Status, []byte) {
	s := c.session.Load()
	topic := string(f.Name)
	if reason := c.mesh.checkTopic(s, topic); reason != "" {
		return commandResult(false, reason)
	}
	// A native peer uses advertisements instead, and would never retract a route that a command
	// created.
	if s.isNative() {
		return wire.StatusOK, nil
	}
	route := c.mesh.routeOf(s, cmd, topic)
	if _, alive := cmd.target(); alive && !c.mesh.mayGrow(s, routeWeight(&route)) && !c.mesh.hasRoute(route) {
		return wire.StatusError, wire.AppendText(nil, tooManyTopics)
	}
	if !c.mesh.markAndBroadcast(c, s, f, cmd) {
		return wire.StatusOK, nil
	}
	if c.dialled != nil {
		c.dialled.noteCommand(strings.TrimPrefix(*cmd.Cmd, "un"), topic)
	}
	defer c.noteSubscriptions()
	return commandResult(change(s, topic), refusal)
}

func (c *conn) handleSubscribe(f *wire.Frame, cmd *command) (wire.Status, []byte) {
	if cmd.LookBack == nil {
		cmd.LookBack = new(numeric) // clients fail on a flooded subscribe without msg_from
	}
	isOwn := len(cmd.Marks) == 0
	return c.runFlooded(f, cmd, func(s *session, topic string) bool {
		if isOwn && s.isBroker() {
			s.ownPatterns.Store("topic:"+topic, true)
		}
		if *cmd.LookBack > 0 {
			c.postponeDelivery()
		}
		return c.mesh.subscribe(s, topic, float64(*cmd.LookBack))
	}, "not subscribed")
}

func (c *conn) handleUnsubscribe(f *wire.Frame, cmd *command) (wire.Status, []byte) {
	if c.takeProbe(string(f.Name), cmd) {
		return wire.StatusOK, nil
	}
	return c.runFlooded(f, cmd, c.mesh.unsubscribe, string(f.Name)+": not subscribed")
}

// shouldFlood reports whether to flood a command. An unsubscribe or unexpose is not flooded while
// another peer still has the topic.
func (m *Mesh) shouldFlood(s *session, cmd *command, topic string) bool {
	_, alive := cmd.target()
	return alive || !m.othersHavePattern(s, m.routeOf(s, cmd, topic).Pattern)
}

func (m *Mesh) routeOf(s *session, cmd *command, topic string) routetable.Route {
	if kind, _ := cmd.target(); kind == linkstate.Topic {
		return topicRoute(s.name, topic, 0)
	}
	r, _ := m.methodRoute(s.name, topic)
	return r
}

func (c *conn) handleExpose(f *wire.Frame, cmd *command) (wire.Status, []byte) {
	return c.runFlooded(f, cmd, c.mesh.expose, "not exposed")
}

func (c *conn) handleUnexpose(f *wire.Frame, cmd *command) (wire.Status, []byte) {
	return c.runFlooded(f, cmd, c.mesh.unexpose, string(f.Name)+": not exposed")
}

// handleAdvertisements applies the link-state update of a native peer.
func (c *conn) handleAdvertisements(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	s := c.session.Load()
	if cmd.RouterID == 0 || !s.named || !s.isRouter.Load() {
		return wire.StatusUnknownCommand, nil
	}
	if p := c.dialled; p != nil && p.identifiedOK && !s.isNative() { // the update precedes the response to our setup
		p.openNeighbour(s)
	}
	if t, ok := c.transport.(interface{ SetMaxMessage(int) }); ok { // An HTTP exchange has no such limit.
		t.SetMaxMessage(c.mesh.opts.MaxMessage + handoverOverhead + memberOverhead)
	}
	c.mesh.native.addNeighbour(s, cmd.RouterID)
	c.mesh.native.receive(s, decodeAdvertisements(cmd.Advertisements))
	return wire.StatusOK, nil
}

func (c *conn) handleSetup(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	s := c.session.Load()
	if cmd.RouterID != 0 && !c.mesh.opts.Server && s.named && s.isRouter.Load() {
		answer := wire.AppendUint64(wire.AppendText([]byte{wire.MajorMap<<5 | 1}, advertiseCommand), c.mesh.routerID)
		if c.mesh.expectNeighbour(s, cmd.Token) {
			answer[0]++
			answer = wire.AppendBytes(wire.AppendText(answer, "amqp"), cmd.Token)
		}
		c.mesh.native.addNeighbour(s, cmd.RouterID)
		s.setReactive(true)
		s.flush(c)
		return wire.StatusOK, answer
	}
	listed := slices.Clone(cmd.Exposers)
	if s.isRouter.Load() && slices.ContainsFunc(cmd.Exposers, installsCode) {
		// Rembus.jl and rembus.python list only their own methods here, not their components'.
		exposed, subscribed := c.mesh.topicsOf(s)
		cmd.Exposers = append(cmd.Exposers, exposed...)
		cmd.Subscribers = append(cmd.Subscribers, subscribed...)
	}
	refusal := c.mesh.replaceRoutes(s, cmd.Exposers, cmd.Subscribers)
	c.noteSubscriptions()
	c.mesh.noteExposed(s, listed...)
	c.startDeliveryAfterSetup(s)
	s.flush(c)
	return commandResult(refusal == "", refusal)
}

func (c *conn) handlePrivateTopicsConfig(*wire.Frame, *command) (wire.Status, []byte) {
	return wire.StatusOK, c.mesh.privateTopics()
}

func (c *conn) handleBrokerConfig(*wire.Frame, *command) (wire.Status, []byte) {
	return wire.StatusOK, c.mesh.brokerConfig()
}

// handleLoadConfig reloads admins and tenants. Private topics are persisted with every change.
func (c *conn) handleLoadConfig(*wire.Frame, *command) (wire.Status, []byte) {
	if c.mesh.opts.ReloadAdmins == nil {
		return wire.StatusOK, nil
	}
	admins, tenants, err := c.mesh.opts.ReloadAdmins()
	if err != nil {
		c.mesh.opts.Log.Error("failed to reload the configuration", "by", c.login.Name, "error", err)
		return wire.StatusError, wire.AppendText(nil, "the configuration cannot be read")
	}
	c.mesh.SetAdmins(admins, tenants)
	return wire.StatusOK, nil
}

func (c *conn) handleSaveConfig(*wire.Frame, *command) (wire.Status, []byte) {
	return wire.StatusOK, nil
}

// handleShutdown stops the mesh, and the process too if Options.AllowShutdown is set.
func (c *conn) handleShutdown(*wire.Frame, *command) (wire.Status, []byte) {
	c.mesh.opts.Log.Warn("shutdown requested", "by", c.login.Name, "from", c.from)
	c.ending = true
	c.mesh.shutdown(c)
	return wire.StatusOK, nil
}

func (c *conn) handleDebug(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	if c.mesh.opts.Debug != nil {
		c.mesh.opts.Debug(*cmd.Cmd == "enable_debug")
	}
	return wire.StatusOK, nil
}

// shutdown closes the listeners and all connections except by, which closes after its response.
func (m *Mesh) shutdown(by *conn) {
	m.StopListening()
	m.mu.Lock()
	m.stopping = true
	for c := range m.conns {
		if c != by {
			defer c.transport.close(goingAway, "the router's mesh is shut down")
		}
	}
	m.mu.Unlock()
	if m.opts.AllowShutdown && m.opts.Shutdown != nil {
		m.opts.Shutdown()
	}
}
