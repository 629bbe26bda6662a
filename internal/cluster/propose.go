package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// patience is how long an edit waits while the log does not advance.
	patience = 4 * time.Second

	appendTimeout = 1500 * time.Millisecond // the limit for one attempt to append

	// An entry is smaller than twice maxEntryBytes, so it fits in a NATS message just as a chunk
	// does.
	maxEntryBytes  = 256 << 10
	maxInlineBytes = 64 << 10
)

// proposal is an edit or other entry that waits to be appended to the log.
type proposal struct {
	// request is the edit to make. If it is nil, fill supplies the content of a whole entry. fill
	// runs in the goroutine of run, at the position that the entry will follow.
	request *admin.Proposal
	fill    func(*entry) error

	isEmpty bool // the proposal changes nothing, so its outcome is never unknown

	edit edit
	log  string // the id of the log whose store has edit.Blob

	// unchecked holds the edit's ops if they may close a loop that the log does not refuse (loops.go).
	unchecked []routetable.Op

	// refused is the error from fill or from the request's plan. It is final only once the entry is
	// appended.
	refused error

	phase  phase
	change routetable.Change
	err    error
	done   chan struct{}
}

type phase uint8

const (
	queued   phase = iota // certainly not in the log
	sent                  // perhaps in the log
	finished              // answered
)

// finish answers the proposal unless it is answered. The caller holds Member.mu.
func (p *proposal) finish(err error) {
	if p.phase != finished {
		p.phase = finished
		p.err = err
		close(p.done)
	}
}

// needsReplica reports whether the proposal may read the table or the roster. It then gets an entry of
// its own, after all earlier ones are applied.
func (p *proposal) needsReplica() bool {
	return p.request == nil || p.request.ReadsTable || p.edit.Blob != nil || p.unchecked != nil
}

// writer is what a member remembers between attempts to append.
type writer struct {
	attempt *attempt  // the entry that may be in the log at the next position, or nil
	lost    int       // consecutive races lost to other members
	wrote   time.Time // when its last entry was applied
}

type attempt struct {
	entry     *entry
	data      []byte
	proposals []*proposal
	inDoubt   bool // an append has reached a server
}

// Propose implements admin.Log.
func (m *Member) Propose(requests []*admin.Proposal) {
	start := time.Now()
	all := make([]*proposal, len(requests))
	var encoded []*proposal
	for i, x := range requests {
		p := &proposal{request: x}
		all[i] = p
		if !x.ReadsTable {
			p.err = m.encode(p, m.Sync)
		}
		if p.edit.Blob != nil {
			start = time.Now()
		}
		if p.err == nil {
			encoded = append(encoded, p)
		}
	}
	m.submit(start, encoded...)
	for i, p := range all {
		requests[i].Change = p.change
		requests[i].Err = p.err
	}
}

// Sync implements admin.Log.
func (m *Member) Sync() error {
	p := &proposal{fill: func(*entry) error { return nil }, isEmpty: true}
	m.submit(time.Now(), p)
	return p.err
}

// write appends an entry that fill makes, and waits until it is applied.
func (m *Member) write(fill func(*entry) error) error {
	p := &proposal{fill: fill}
	m.submit(time.Now(), p)
	return p.err
}

// encode plans a request and makes its edit. It calls beforeStore, if that is not nil, before it
// stores a blob.
func (m *Member) encode(p *proposal, beforeStore func() error) error {
	x := p.request
	table := m.shared.Snapshot()
	ops, err := x.Plan(table)
	if err != nil {
		return err
	}
	data, err := routetable.AppendOps(nil, ops)
	if err != nil {
		return err
	}
	if err := m.checkFormat(table.FormatOf(ops)); err != nil {
		return err
	}
	p.unchecked = uncheckedOf(ops, data)
	p.edit = edit{
		User:       clip(x.Author.User),
		From:       clip(x.Author.From),
		Command:    clip(x.Author.Command),
		At:         x.Author.At.UnixNano(),
		IfRevision: x.IfRevision,
	}
	if len(data) <= maxInlineBytes {
		p.edit.Ops = data
		return nil
	}
	if beforeStore != nil {
		if err := beforeStore(); err != nil {
			return err
		}
	}
	m.mu.Lock()
	p.log = m.roster.Log
	m.mu.Unlock()
	if p.edit.Blob, err = storeBlob(m.ctx, m.log, data); err != nil {
		m.noteRefusal(err)
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.refusalFor(err.Error())
	}
	p.edit.fetched = data
	return nil
}

// clip truncates a text to a length beyond what the history keeps.
func clip(text string) string { return text[:min(len(text), 1<<10)] }

// submit queues proposals and waits until each is answered, or the log has stalled.
func (m *Member) submit(start time.Time, proposals ...*proposal) {
	m.mu.Lock()
	for _, p := range proposals {
		p.done = make(chan struct{})
		// Only the first edits of an outage wait. Otherwise the edits queued behind them would wait
		// even longer.
		if state := m.status.State; state == StateOK || (isTransient(state) && !m.gaveUp) {
			m.queue = append(m.queue, p)
		} else {
			p.finish(m.refusal())
		}
	}
	m.mu.Unlock()
	m.signal()
	timer := time.NewTimer(patience - time.Since(start))
	defer timer.Stop()
	for rest := proposals; len(rest) > 0; {
		select {
		case <-rest[0].done:
			rest = rest[1:]
		case <-m.ctx.Done():
			m.giveUp(rest)
		case <-timer.C:
			if left := m.patienceLeft(); left > 0 {
				timer.Reset(left)
			} else {
				m.giveUp(rest)
			}
		}
	}
}

func (m *Member) patienceLeft() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.applying {
		return retryInterval
	}
	return patience - time.Since(m.progress)
}

// giveUp answers the proposals that are still waiting.
func (m *Member) giveUp(proposals []*proposal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gaveUp = true
	for _, p := range proposals {
		switch {
		case p.phase == finished:
		case p.phase == queued || p.isEmpty:
			p.finish(m.refusal())
		default:
			p.finish(m.unknown(m.reason()))
		}
	}
	m.queue = slices.DeleteFunc(m.queue, func(p *proposal) bool { return p.phase == finished })
}

// reason says why the log does not advance. The caller holds mu.
func (m *Member) reason() string {
	switch {
	case m.ctx.Err() != nil:
		return errClosed.Error()
	case m.status.Reason != "":
		return m.status.Reason
	}
	return fmt.Sprintf("no majority of the NATS servers answered within %v", patience)
}

// refusal counts and returns the answer to an edit that is not in the log. The caller holds mu.
func (m *Member) refusal() error {
	switch state := m.status.State; {
	case state != StateOK && !isTransient(state):
		return m.refusalFor(fmt.Sprintf("this router is %s: %s", state, m.reason()))
	case errors.Is(m.cause, nats.ErrNoMajority), m.cause == nil && m.ctx.Err() == nil:
		return m.refusalFor("the cluster has no quorum: " + m.reason())
	}
	return m.refusalFor(m.reason())
}

// refusalFor is like refusal, with an explicit reason.
func (m *Member) refusalFor(reason string) error {
	m.status.Refused++
	return admin.Refuse(admin.StatusUnavailable, "the edit is refused, and nothing was changed: %s", reason)
}

// unknown counts and returns the answer to an edit that may be in the log. The caller holds mu.
func (m *Member) unknown(reason string) error {
	m.status.Unknown++
	return admin.Refuse(admin.StatusUnknown,
		"the outcome of the edit is unknown: %s; it is applied at most once, and `routectl history` shows whether it was when this router is ok", reason)
}

// noteRefusal sets a warning about a write that NATS has refused, until this router's next write
// succeeds. The state does not change, because the log can still be read and a smaller edit may
// fit.
func (m *Member) noteRefusal(err error) {
	switch {
	case err == nil:
		m.setWarning(warningRefusal, problem.Finding{})
	case errors.Is(err, nats.ErrDenied):
		m.setWarning(warningRefusal, problem.Finding{Reason: "its last edit has failed", Error: err.Error()})
	}
}

// refuseAttempt answers the attempt, which NATS has refused. An earlier append of it may have succeeded.
func (m *Member) refuseAttempt(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.writer.attempt
	for _, p := range a.proposals {
		switch {
		case p.phase == finished:
		case a.inDoubt && !p.isEmpty:
			p.finish(m.unknown("it was sent without an answer, and now " + cause.Error()))
		default:
			p.finish(m.refusalFor(cause.Error()))
		}
	}
	m.writer.attempt = nil
}

// propose applies the received entries, unless that can wait, and makes one attempt to append the
// queued proposals. If work remains, it wakes run again.
func (m *Member) propose() {
	if len(m.appended) > 0 {
		m.receive(<-m.appended)
	}
	m.linger()
	if !m.canDeferApplying() {
		m.applyReceived()
	}
	if m.Status().State != StateOK {
		return
	}
	a := m.nextAttempt()
	if a == nil {
		return
	}
	defer m.signal()
	ctx, cancel := context.WithTimeout(m.ctx, appendTimeout)
	defer cancel()
	err := m.log.Append(ctx, m.replica.roster.Log, a.entry.kind(), a.entry.Seq, a.data)
	m.noteRefusal(err)
	if errors.Is(err, nats.ErrDenied) {
		m.refuseAttempt(err)
		return
	}
	conflict := errors.Is(err, nats.ErrConflict)
	unavailable := errors.Is(err, nats.ErrUnavailable)
	// Even a conflict leaves doubt. When a partition heals, the old leader may refuse an entry that
	// the new leader accepts.
	a.inDoubt = a.inDoubt || !unavailable
	if !a.inDoubt {
		m.requeue()
	}
	switch {
	case err == nil:
		m.follower.received = append(m.follower.received, a.entry)
		m.applyReceived()
	case conflict:
		m.claimTurn()
		m.awaitEntry()
	case unavailable:
		m.setState(err)
	default:
		m.setState(fmt.Errorf("%w: %v", errUnacknowledged, err))
	}
}

// nextAttempt returns the attempt that is in doubt, if a caller still waits for it. Otherwise it
// builds a new attempt, or returns nil if there is nothing to append yet.
func (m *Member) nextAttempt() *attempt {
	m.mu.Lock()
	a := m.writer.attempt
	idle := len(m.queue) == 0
	awaited := a != nil && slices.ContainsFunc(a.proposals, func(p *proposal) bool { return p.phase != finished })
	m.mu.Unlock()
	if awaited && m.tip().precedes(a.entry) {
		return a
	}
	if awaited { // The log has lost an entry that precedes the attempt.
		m.abandonAttempt()
	}
	m.writer.attempt = nil
	if idle {
		m.writer.lost = 0
		m.applyReceived()
		return nil
	}
	if m.owesTurn() {
		m.awaitEntry()
		m.signal()
		return nil
	}
	a = &attempt{entry: m.newEntry(), proposals: m.takeBatch()}
	for _, p := range a.proposals {
		p.refused = m.addTo(a.entry, p)
	}
	a.data = a.entry.encode()
	m.writer.attempt = a
	return a
}

func (m *Member) newEntry() *entry {
	at := m.tip()
	return &entry{Seq: at.Seq + 1, Previous: at.Checksum, ID: rand.Text(), Writer: m.self.Name}
}

// takeBatch takes the proposals of one entry from the queue.
func (m *Member) takeBatch() []*proposal {
	const overhead = 64 // bytes of an edit besides its texts
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	size := 0
	for _, p := range m.queue {
		if (p.needsReplica() && n+len(m.follower.received) > 0) || size > maxEntryBytes {
			break
		}
		p.phase = sent
		n++
		if p.needsReplica() {
			break
		}
		size += overhead + len(p.edit.Ops) + len(p.edit.User) + len(p.edit.From) + len(p.edit.Command)
	}
	batch := slices.Clone(m.queue[:n])
	m.queue = slices.Delete(m.queue, 0, n)
	return batch
}

// addTo puts a proposal into an entry.
func (m *Member) addTo(e *entry, p *proposal) error {
	if p.request == nil {
		return p.fill(e)
	}
	// Chunks that are older than the last snapshot's may be trimmed before every member has read them.
	roster := &m.replica.roster
	if b := p.edit.Blob; p.request.ReadsTable || (b != nil && (p.log != roster.Log || b.First < roster.Snapshot.First)) {
		if err := m.encode(p, nil); err != nil {
			return err
		}
	}
	if err := m.checkLoops(p); err != nil {
		return err
	}
	e.Edits = append(e.Edits, p.edit)
	return nil
}

// requeue returns the attempt's proposals to the queue. The attempt must certainly not be in the
// log.
func (m *Member) requeue() {
	m.mu.Lock()
	defer m.mu.Unlock()
	waiting := slices.DeleteFunc(m.writer.attempt.proposals, func(p *proposal) bool { return p.phase == finished })
	for _, p := range waiting {
		p.phase = queued
	}
	m.queue = append(waiting, m.queue...)
	m.writer.attempt = nil
}

// settle answers the attempt's proposals if the applied entry e is the attempt's entry. failed is
// not nil if the routing table lacks the entry.
func (m *Member) settle(e *entry, results []*routetable.Request, failed error) {
	a := m.writer.attempt
	if a == nil || a.entry.checksum != e.checksum {
		return
	}
	if failed != nil || len(results) != len(e.Edits) {
		m.abandonAttempt()
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writer = writer{wrote: time.Now()}
	for _, p := range a.proposals {
		err := p.refused
		if p.request != nil && err == nil {
			if err = results[0].Err; p.phase != finished {
				p.change = results[0].Change
			}
			results = results[1:]
		}
		p.finish(err)
	}
}

// abandonAttempt ends an attempt whose result this member will not learn.
func (m *Member) abandonAttempt() {
	if a := m.writer.attempt; a != nil {
		m.writer.attempt = nil
		m.giveUp(a.proposals)
	}
}
