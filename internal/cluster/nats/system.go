package nats

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// gate checks the logins of an embedded server's clients as the server would. It also admits this
// process to the system account, which alone may remove a server from a cluster. Declaring a system
// user in the server's options would open the other account to clients without a login.
type gate struct {
	login  atomic.Pointer[Login]
	token  string // admits to the system account; it never leaves the process
	server atomic.Pointer[server.Server]

	// private admits only this process. A server in a cluster has a port for clients even then.
	private bool
}

func newGate(login Login, private bool) *gate {
	g := &gate{token: rand.Text(), private: private}
	g.login.Store(&login)
	return g
}

// Check implements server.Authentication.
func (g *gate) Check(c server.ClientAuthentication) bool {
	equal := func(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
	switch given, want := c.GetOpts(), g.login.Load(); {
	case equal(given.Token, g.token):
		c.RegisterUser(&server.User{Account: g.server.Load().SystemAccount()})
		return true
	case g.private && !isInProcess(c.RemoteAddress()):
		return false
	case want.Token != "":
		return equal(given.Token, want.Token)
	case want.User != "":
		return given.Username == want.User && equal(given.Password, want.Password)
	}
	return true
}

func isInProcess(client net.Addr) bool { return client != nil && client.Network() == "pipe" }

// ServerName returns the name of the embedded server if it is in a cluster, else "".
func (c *Conn) ServerName() string {
	if c.server == nil || c.cluster.Listen == "" {
		return ""
	}
	return c.server.running().Name()
}

// ServerVersion returns the version of the server that is connected, or "" if none is. canSync reports
// whether that version has sync_interval. Only the system account could read the setting itself.
func (c *Conn) ServerVersion() (version string, canSync bool) {
	if c.Connected() {
		version = c.client.ConnectedServerVersion()
	}
	var major, minor int
	fmt.Sscanf(version, "%d.%d", &major, &minor) // An unreadable version counts as too old.
	return version, major > 2 || (major == 2 && minor >= 10)
}

// ErrNoServer says that the cluster has no server of a name.
var ErrNoServer = errors.New("the NATS cluster has no such server")

// RemoveServer takes a server out of the cluster of the embedded one, so that it no longer counts
// towards a majority and other servers take over its replicas. It needs Options.Member.
func (c *Conn) RemoveServer(ctx context.Context, name string) error {
	if c.ServerName() == "" || c.server.gate == nil {
		return errors.New("this router has no server in that NATS cluster")
	}
	system, err := c.server.connectAsSystem()
	if err != nil {
		return err
	}
	defer system.Close()
	request, _ := json.Marshal(server.JSApiMetaServerRemoveRequest{Server: name}) // Strings always encode.
	const attemptTimeout = time.Second                                            // Nobody answers during an election.
	answer, err := system.Request(server.JSApiRemoveServer, request, attemptTimeout)
	for errors.Is(err, nats.ErrTimeout) && ctx.Err() == nil {
		answer, err = system.Request(server.JSApiRemoveServer, request, attemptTimeout)
	}
	if err != nil {
		return err
	}
	var result server.JSApiMetaServerRemoveResponse
	if err := json.Unmarshal(answer.Data, &result); err != nil {
		return err
	}
	switch {
	case result.Error == nil:
		return nil
	case server.IsNatsErr(result.Error, server.JSClusterServerNotMemberErr):
		return ErrNoServer
	}
	return result.Error
}

func (e *embedded) connectAsSystem() (*nats.Conn, error) {
	return nats.Connect("", nats.InProcessServer(e), nats.Token(e.gate.token), nats.NoReconnect())
}

// HasNamesake reports whether another server of the cluster has the embedded one's name. Two such
// servers refuse a route to each other, so only the others know of both. It fails if none of them answers.
func (c *Conn) HasNamesake(ctx context.Context) (bool, error) {
	if c.ServerName() == "" || c.server.gate == nil || c.server.running().NumRemotes() == 0 {
		return false, nil
	}
	own := c.server.running()
	system, err := c.server.connectAsSystem()
	if err != nil {
		return false, unavailable(err.Error())
	}
	defer system.Close()
	answers, err := system.SubscribeSync(system.NewInbox())
	if err == nil {
		err = system.PublishRequest("$SYS.REQ.SERVER.PING.ROUTEZ", answers.Subject, nil)
	}
	heard := 0
	for err == nil && heard < own.NumRemotes() {
		var m *nats.Msg
		var answer struct{ Data server.Routez }
		if m, err = answers.NextMsgWithContext(ctx); err != nil || json.Unmarshal(m.Data, &answer) != nil || answer.Data.ID == own.ID() {
			continue
		}
		heard++
		if slices.ContainsFunc(answer.Data.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == own.Name() && r.RemoteID != own.ID() }) {
			return true, nil
		}
	}
	if heard == 0 {
		return false, fmt.Errorf("%w: no other server answers", ErrNoMajority)
	}
	return false, nil
}
