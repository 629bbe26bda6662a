package cluster

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/leaks"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestMain(m *testing.M) { leaks.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if !poll.Until(2*time.Minute, 5*time.Millisecond, holds) {
		t.Fatalf("it never happened: %s", what)
	}
}

func openNATS(t *testing.T, o nats.Options) *nats.Conn {
	t.Helper()
	conn, err := nats.Open(o)
	check(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// newNATS starts a server, and returns the connection that the routers of a test share.
func newNATS(t *testing.T) *nats.Conn {
	return openNATS(t, nats.Options{URL: "embedded://127.0.0.1:0", Dir: t.TempDir(), Name: "server"})
}

// router is a member with its table, and without a node.
type router struct {
	*Member
	t       *testing.T
	conn    *nats.Conn
	options Options
	table   *routetable.Table
	core    *admin.Core

	mu    sync.Mutex // guards what the member last passed to setMembers
	key   ed25519.PrivateKey
	peers []Peer
}

func newRouter(t *testing.T, conn *nats.Conn, name string) *router {
	r := &router{t: t, conn: conn, options: Options{Cluster: "test", Name: name, NodeID: rand.Text(), State: t.TempDir()}}
	t.Cleanup(r.stop)
	return r
}

// startMembers starts routers and waits until all are members.
func startMembers(t *testing.T, conn *nats.Conn, names ...string) (all []*router) {
	for _, name := range names {
		all = append(all, newRouter(t, conn, name).start())
	}
	for _, r := range all {
		r.await(StateOK)
	}
	return all
}

func (r *router) start() *router {
	r.t.Helper()
	var err error
	r.table, err = routetable.Open(r.options.State, nil)
	check(r.t, err)
	r.core = admin.New(r.table, admin.Options{})
	r.Member, err = Open(r.core, r.options)
	check(r.t, err)
	check(r.t, r.Start(r.conn, "amqp://127.0.0.1:1", func(key ed25519.PrivateKey, peers []Peer) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.key, r.peers = key, peers
	}))
	return r
}

func (r *router) stop() {
	if r.Member != nil {
		check(r.t, errors.Join(r.Close(), r.table.Close()))
		r.Member = nil
	}
}

// editAlone adds routes to the state directory as a router in no cluster would.
func (r *router) editAlone(patterns ...string) *router {
	r.t.Helper()
	table, err := routetable.Open(r.options.State, nil)
	check(r.t, err)
	for _, pattern := range patterns {
		_, err := table.Add(pattern, "null")
		check(r.t, err)
	}
	check(r.t, table.Close())
	return r
}

func (r *router) await(state State) *router {
	r.t.Helper()
	defer func() {
		if r.t.Failed() {
			r.t.Logf("%s: %+v", r.options.Name, r.Status())
		}
	}()
	eventually(r.t, r.options.Name+" is "+string(state), func() bool { return r.Status().State == state })
	return r
}

var operator = admin.Caller{User: "ann", Role: access.RoleOperator}

func adding(pattern string) admin.Add { return admin.Add{Route: routetable.NewRoute(pattern, "null")} }

// edit commits a command. It tries again if a loaded machine makes the cluster seem to have no quorum.
func (r *router) edit(cmd admin.Command) (c routetable.Change, err error) {
	for range 30 {
		if c, err = r.core.Do(operator, cmd); statusOf(err) != admin.StatusUnavailable || !isTransient(r.Status().State) {
			break
		}
		r.await(StateOK)
	}
	return c, err
}

func (r *router) add(patterns ...string) {
	r.t.Helper()
	for _, pattern := range patterns {
		_, err := r.edit(adding(pattern))
		check(r.t, err)
	}
}

func (r *router) patterns() string {
	var list []string
	for route := range r.table.Snapshot().Routes() {
		list = append(list, route.Pattern)
	}
	return strings.Join(list, " ")
}

// expect waits until the table that routes messages has exactly these patterns.
func (r *router) expect(patterns string) {
	r.t.Helper()
	eventually(r.t, fmt.Sprintf("%s has %q", r.options.Name, patterns), func() bool { return r.patterns() == patterns })
}

func (r *router) expectPeers(names ...string) {
	r.t.Helper()
	eventually(r.t, fmt.Sprintf("%s knows %q", r.options.Name, names), func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return slices.EqualFunc(r.peers, names, func(p Peer, name string) bool { return p.Name == name })
	})
}

// expectRefusal checks that an edit is refused for a reason, and changes nothing.
func (r *router) expectRefusal(reason string) {
	r.t.Helper()
	before := r.patterns()
	_, err := r.core.Do(operator, adding("refused"))
	if statusOf(err) != admin.StatusUnavailable || !strings.Contains(err.Error(), reason) {
		r.t.Fatalf("an edit at %s: %v; want a refusal with %q", r.options.Name, err, reason)
	}
	if r.patterns() != before {
		r.t.Fatalf("after a refused edit, %s has %q, want %q", r.options.Name, r.patterns(), before)
	}
	if r.Status().Refused == 0 {
		r.t.Fatalf("%s counts no refused edit, want at least 1", r.options.Name)
	}
}

func statusOf(err error) int {
	if e, ok := errors.AsType[*admin.Error](err); ok {
		return e.Status
	}
	return 0
}

// awaitAgreement waits until the routers have the same revision, routes and history.
func awaitAgreement(t *testing.T, all ...*router) {
	t.Helper()
	describe := func(r *router) string {
		return fmt.Sprint(r.table.Revision(), r.table.Snapshot().Checksum(), r.shared.Snapshot().Checksum(), r.shared.History(0, 0))
	}
	eventually(t, "the routers agree", func() bool {
		return !slices.ContainsFunc(all, func(r *router) bool { return describe(r) != describe(all[0]) })
	})
}

// loseTail rebuilds the log without its last entries, as NATS has it after losing them.
func loseTail(t *testing.T, conn *nats.Conn, lost uint64) {
	t.Helper()
	ctx, log := context.Background(), conn.Log("test")
	state, err := log.State(ctx)
	check(t, err)
	var entries [][]byte
	chunks := map[string][]byte{}
	for seq := uint64(1); seq <= state.Last-lost; seq++ {
		data, err := log.Read(ctx, seq)
		check(t, err)
		entries = append(entries, data)
		if e, _ := decodeEntry(data); e.Snapshot != nil {
			name := e.Snapshot.Table.chunkName(0)
			chunks[name], err = log.Chunk(ctx, name)
			check(t, err)
		}
	}
	check(t, errors.Join(log.Delete(ctx), log.Create(ctx, state.ID)))
	for name, data := range chunks {
		_, err := log.PutChunk(ctx, name, data)
		check(t, err)
	}
	for _, data := range entries {
		e, _ := decodeEntry(data)
		check(t, log.Append(ctx, state.ID, e.kind(), e.Seq, data))
	}
}
