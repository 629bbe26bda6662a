package cluster

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options describe a member.
type Options struct {
	Cluster string // the cluster's name: letters, digits, "-" and "_"
	Name    string // this router's name
	NodeID  string
	State   string       // the router's state directory
	Log     *slog.Logger // nil is no log

	// SnapshotEvery is how many small entries lead to a snapshot; 0 is 1000.
	SnapshotEvery int

	// Routing, if not nil, is called for each report after Start. The member may modify the result.
	Routing func() Routing
}

// Directory returns the directory of the shared table in a state directory.
func Directory(state string) string { return filepath.Join(state, "cluster") }

// Member is this router's part in a cluster. Its methods are safe for concurrent use.
type Member struct {
	// Set by Open and Start, and never changed.
	options    Options
	self       Peer
	key        ed25519.PrivateKey
	core       *admin.Core
	shared     *routetable.Table
	conn       *nats.Conn
	log        *nats.Log
	instance   string // distinguishes this process from another with the same configuration
	setMembers func(key ed25519.PrivateKey, members []Peer)
	started    chan struct{} // closed when Start has set its fields
	ctx        context.Context
	cancel     context.CancelFunc
	running    sync.WaitGroup
	listeners  []*nats.Subscription
	appended   chan []byte   // entries as NATS broadcasts them
	wake       chan struct{} // there are proposals
	pollNow    chan struct{} // a dispute has begun or ended
	tasks      chan func()   // functions for the goroutine of run to call

	checksums checksumCache
	verdict   atomic.Pointer[verdict] // the latest format check; see format.go

	// Owned by the goroutine of run.
	replica  replica
	follower follower
	writer   writer

	mu        sync.Mutex // guards the fields below, and the phase of proposals
	status    Status
	roster    roster // a copy of replica.roster
	queue     []*proposal
	applying  bool               // an entry is being applied, which may take seconds
	progress  time.Time          // when applying last advanced the position
	gaveUp    bool               // an edit has timed out since the state was last StateOK
	claims    map[string]*claim  // keyed by member name; see turn.go
	revisions map[string]uint64  // keyed by node id; see revisions.go
	disputes  map[string]dispute // keyed by node id; see dispute.go
	disputed  bool               // the state is StateDiverged only because of a dispute
	reseeding bool
	hasBeenOK bool  // the state has been StateOK since the process started
	cause     error // the error behind the state; nil in StateOK
	warnings  [warningKinds]problem.Finding
	barred    map[string]time.Time // until when NATS bars each removed server; see noteRemovals
}

// Status is a member's view of itself.
type Status struct {
	State    State
	Reason   string // why State is not StateOK
	Warning  string // a problem that does not stop edits
	Quorum   bool   // a majority of the log's servers answered the last time they were asked
	Applied  uint64 // the sequence number of the last entry applied
	Lag      uint64 // entries that were in the log, and are not applied
	Replicas int    // servers that hold all of the log
	Members  int

	// LogSurvives and ChunksSurvive say how many more NATS servers can fail before the log, or the
	// chunk store, loses its majority. They are 0 if it has no majority now. They are valid only if
	// HasSurvival is set, which is not the case in the report of a silent member.
	LogSurvives, ChunksSurvive int
	HasSurvival                bool

	// Refused and Unknown count the edits that were refused, or had an unknown outcome, because of
	// the cluster's state.
	Refused, Unknown uint64
}

// Open does the part of becoming a member that needs no NATS. Afterwards the router's table has the
// cluster's routes as they were last applied. Call it before anything else uses core, and call
// Start next.
func Open(core *admin.Core, o Options) (*Member, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	shared, err := routetable.Open(Directory(o.State), o.Log)
	if err != nil {
		return nil, err
	}
	m := &Member{
		options: o, core: core, shared: shared, instance: rand.Text(), replica: replica{table: shared},
		appended: make(chan []byte, maxEntriesAtOnce), wake: make(chan struct{}, 1), tasks: make(chan func()), started: make(chan struct{}),
		status: Status{State: StateJoining, Reason: "this router has not reached the cluster's log yet", HasSurvival: true},
		barred: map[string]time.Time{}, claims: map[string]*claim{}, revisions: map[string]uint64{}, disputes: map[string]dispute{}, pollNow: make(chan struct{}, 1),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if err = m.adoptOwnTable(); err == nil {
		admin.Replicate(core, shared, m)
		err = errors.Join(m.replica.readMarks(), m.mirrorAll())
	}
	if err != nil {
		m.Close()
		return nil, fmt.Errorf("open %s: %w", Directory(o.State), err)
	}
	return m, nil
}

// Start begins to follow the log. It does not wait for NATS. advertise is the AMQP URL of this router.
// setMembers is called with this router's key and the stored members, and again whenever they change.
func (m *Member) Start(conn *nats.Conn, advertise string, setMembers func(key ed25519.PrivateKey, members []Peer)) error {
	defer close(m.started)
	var failed error
	if m.key, failed = m.loadKey(); failed != nil {
		return failed
	}
	m.conn = conn
	m.log = conn.Log(m.options.Cluster)
	m.setMembers = setMembers
	m.self = Peer{Name: m.options.Name, Advertise: advertise, NodeID: m.options.NodeID, Server: conn.ServerName()}
	copy(m.self.Key[:], m.key.Public().(ed25519.PublicKey))
	m.publishRoster()
	keep := func(s *nats.Subscription, err error) {
		if failed = errors.Join(failed, err); err == nil {
			m.listeners = append(m.listeners, s)
		}
	}
	keep(m.log.Follow(func(data []byte) {
		select {
		case m.appended <- data:
		default: // The next entry or poll reveals the gap.
		}
	}))
	admin.AnswerMembers(m.core, topicAddresses, m.localSurvey)
	admin.AnswerMembers(m.core, topicClients, m.localClients)
	keep(m.log.Listen(topicReport, m.answerReport))
	keep(m.log.ListenInPieces(topicReport, m.answerQuestions(true)))
	keep(m.log.ListenInPieces(topicReport, m.answerQuestions(false)))
	keep(m.log.Listen(topicClaim, m.noteClaim))
	keep(m.log.Listen(topicRevision, m.hearRevision))
	keep(m.log.Listen(topicDispute, m.hearDispute))
	if failed == nil {
		m.core.Register(memberEntity{m})
		m.running.Go(m.run)
		m.running.Go(func() { m.watchCopies(nats.Entries, &m.status.LogSurvives) })
		m.running.Go(func() { m.watchCopies(nats.Chunks, &m.status.ChunksSurvive) })
		m.running.Go(m.watchServer)
	}
	return failed
}

// Close stops following the log. The router stays a member.
func (m *Member) Close() error {
	m.cancel()
	for _, s := range m.listeners {
		s.Stop()
	}
	m.running.Wait()
	return m.shared.Close()
}

// Status returns the member's view of itself.
func (m *Member) Status() Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}

// A member polls the state of the log at these intervals. That is how it notices a lost majority, a
// lost log, or a last entry whose broadcast it missed.
const (
	pollInterval  = time.Second
	retryInterval = 200 * time.Millisecond // used while the member is in a transient state
)

// run reads and writes the log until the member is closed.
func (m *Member) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-timer.C:
			m.poll()
			timer.Reset(pollInterval)
		case <-m.pollNow:
			m.poll()
		case data := <-m.appended:
			m.receive(data)
			m.propose()
		case task := <-m.tasks:
			m.applyReceived()
			task()
		case <-m.wake:
			m.propose()
		}
		m.tellRevision()
		if isTransient(m.Status().State) {
			timer.Reset(time.Until(m.follower.polled.Add(retryInterval)))
		}
	}
}

var errClosed = admin.Refuse(admin.StatusUnavailable, "the router is shutting down")

// do runs a task in the goroutine of run, and waits for it.
func (m *Member) do(task func() error) error {
	result := make(chan error, 1)
	select {
	case m.tasks <- func() { result <- task() }:
		return <-result
	case <-m.ctx.Done():
		return errClosed
	}
}

// setState records the result of reading or writing the log.
func (m *Member) setState(err error) {
	if m.ctx.Err() != nil {
		return
	}
	state := stateOf(err)
	reason := findingOf(err).String()
	cause, _ := errors.AsType[*stateError](err)
	m.mu.Lock()
	m.disputed = cause != nil && cause.disputed
	before := m.status.State
	said := m.status.Reason
	m.status.State = state
	m.status.Reason = reason
	m.cause = err
	m.status.Quorum = m.status.Quorum && state != StateNoQuorum
	m.hasBeenOK = m.hasBeenOK || state == StateOK
	m.gaveUp = m.gaveUp && state != StateOK
	if state != StateOK && !isTransient(state) {
		for _, p := range m.queue {
			p.finish(m.refusal())
		}
		m.queue = nil
	}
	hasNoList := len(m.roster.Members) == 0
	m.mu.Unlock()
	// A router that is refused for its name, and has no table of its own, has nothing to offer its clients.
	isOutside := state == StateRefused && hasNoList && m.shared.Snapshot().IsBlank()
	if isOutside && before != state {
		m.setMembers(m.key, nil)
	}
	switch {
	case state == StateOK:
		m.signal()
		if before != state {
			m.options.Log.Info("cluster: in sync with the log; accepting edits",
				"cluster", m.options.Cluster, "revision", m.shared.Revision())
		}
	case reason == said:
	case state == StateRemoved || isOutside:
		m.options.Log.Error("cluster: edits and messages are refused", "state", state, "reason", reason)
	case state == before:
		m.options.Log.Debug("cluster: edits are still refused", "state", state, "reason", reason)
	case isTransient(state):
		m.options.Log.Warn("cluster: edits are refused; routing continues", "state", state, "reason", reason)
	default:
		m.options.Log.Error("cluster: edits are refused; routing continues", "state", state, "reason", reason)
	}
}

// signal wakes the goroutine of run to look at the queue.
func (m *Member) signal() { wake.Signal(m.wake) }

// publishRoster makes the replica's roster and position visible to other goroutines.
func (m *Member) publishRoster() {
	now := m.replica.roster
	m.mu.Lock()
	before := m.roster
	m.roster = now
	m.status.Members = len(now.Members)
	m.status.Applied = m.replica.position.Seq
	m.status.Lag = m.follower.last - min(m.follower.last, m.status.Applied)
	changed := !slices.Equal(before.Members, now.Members)
	if changed {
		m.noteRemovals(before, now)
		maps.DeleteFunc(m.revisions, func(id string, _ uint64) bool { return !now.lists(id) })
	}
	m.mu.Unlock()
	if !changed {
		return
	}
	if listed, _ := now.find(m.self.Name); listed.NodeID != m.self.NodeID {
		now.Members = nil
	}
	m.setMembers(m.key, now.Members)
}

// Table returns the shared table, for reading.
func (m *Member) Table() *routetable.Table { return m.shared }
