package nats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Log is an ordered, replicated sequence of entries, with a store for data that is too large for
// an entry. Each is a stream. The log uses no consumer, because a consumer lives on one server and
// stalls when that server fails: readers follow a broadcast, and fetch what they have missed.
//
// A log has an id, which is part of its subjects. A writer that knows a former log of the same
// name therefore cannot append to the present one.
type Log struct {
	conn            *Conn
	prefix          string // prefix of all its subjects
	entries, chunks logStream
}

// logStream is a stream with the handle that the client library needs to read from it.
type logStream struct {
	name   string
	handle atomic.Pointer[jetstream.Stream]
}

// Log returns the log of that name, which need not exist. A name is letters, digits, "-" and "_".
func (c *Conn) Log(name string) *Log {
	l := &Log{conn: c, prefix: "fingerpost." + name + "."}
	l.entries.name = "FINGERPOST_LOG_" + name
	l.chunks.name = "FINGERPOST_CHUNKS_" + name
	return l
}

// LogState is what the leader of a log says about it.
type LogState struct {
	ID          string
	First, Last uint64    // sequence numbers; Last is 0 if nothing was ever appended
	Written     time.Time // when the last entry was written
	Current     int       // how many servers are reachable and have all of the log
}

// State asks for the state of the log. It fails if the log cannot accept an entry now.
func (l *Log) State(ctx context.Context) (LogState, error) {
	if err := l.checkConnection(); err != nil {
		return LogState{}, err
	}
	info, err := l.refresh(ctx, &l.entries)
	if e := l.conn.server; errors.Is(err, ErrNoMajority) && e != nil && e.running().NumRemotes()+1 < len(l.conn.cluster.Routes) {
		hint := ""
		if l.entries.handle.Load() == nil { // Otherwise the servers have had a majority since this one started.
			hint = "; all must run if none has a copy of the log yet"
		}
		err = fmt.Errorf("%w (%d of the %d servers of nats.routes are connected%s)",
			err, e.running().NumRemotes()+1, len(l.conn.cluster.Routes), hint)
	}
	if err != nil {
		return LogState{}, err
	}
	copies := copiesOf(info)
	s := LogState{First: info.State.FirstSeq, Last: info.State.LastSeq, Written: info.State.LastTime, Current: len(copies.Current)}
	if subjects := info.Config.Subjects; len(subjects) == 1 {
		s.ID = strings.TrimSuffix(strings.TrimPrefix(subjects[0], l.prefix+"log."), ".>")
	}
	if len(copies.Servers) == 0 {
		return s, fmt.Errorf("%w: the log has no leader", ErrNoMajority)
	}
	if reachable := len(copies.Current) + len(copies.Behind); reachable < copies.majority() {
		return s, fmt.Errorf("%w: %d of %d answer", ErrNoMajority, reachable, len(copies.Servers))
	}
	return s, nil
}

// IsReplicatedWithout reports whether the log and its store have all their copies, or one at each
// of the given number of servers, and no copy at the server named gone.
func (l *Log) IsReplicatedWithout(ctx context.Context, gone string, servers int) bool {
	for _, p := range []Part{Entries, Chunks} {
		c, err := l.Copies(ctx, p)
		if err != nil || slices.Contains(c.Servers, gone) || !c.isComplete(l.WantedReplicas(servers), servers) {
			return false
		}
	}
	return true
}

// checkConnection fails if no request can succeed. A leader that has lost its followers takes
// seconds to notice, and the fate of what it accepts meanwhile is unknown.
func (l *Log) checkConnection() error {
	switch e := l.conn.server; {
	case !l.conn.Connected():
		return l.conn.explainDisconnection()
	case e != nil && l.conn.cluster.Listen != "" && e.running().NumRoutes() == 0 && l.conn.fixedReplicas != 1:
		const redial = 5 * time.Second // A server dials its routes about every second.
		if cause := e.routeError.since(time.Now().Add(-redial)); cause != "" {
			return unavailable("this router's NATS server reaches no other: " + cause)
		}
		return fmt.Errorf("%w: this router's server reaches no other", ErrNoMajority)
	}
	return nil
}

func (l *Log) refresh(ctx context.Context, s *logStream) (*jetstream.StreamInfo, error) {
	handle, err := l.conn.jetStream.Stream(ctx, s.name)
	if err != nil {
		return nil, l.explain(err)
	}
	s.handle.Store(&handle)
	return handle.CachedInfo(), nil
}

func (l *Log) open(ctx context.Context, s *logStream) (jetstream.Stream, error) {
	if s.handle.Load() == nil {
		if _, err := l.refresh(ctx, s); err != nil {
			return nil, err
		}
	}
	return *s.handle.Load(), nil
}

// Create makes an empty log. It fails if a log exists with another id.
func (l *Log) Create(ctx context.Context, id string) error {
	if err := l.create(ctx, jetstream.StreamConfig{Name: l.chunks.name, Subjects: []string{l.prefix + "chunk.>"}}); err != nil {
		return err
	}
	subjects := l.prefix + "log." + id + ".>"
	return l.create(ctx, jetstream.StreamConfig{
		Name: l.entries.name, Subjects: []string{subjects}, RePublish: &jetstream.RePublish{Source: subjects, Destination: l.prefix + "appended.>"},
	})
}

// create creates a stream. If the cluster has too few servers, it uses two replicas, and
// SetReplicas adds the others later.
func (l *Log) create(ctx context.Context, config jetstream.StreamConfig) error {
	config.Storage = jetstream.FileStorage
	config.Discard = jetstream.DiscardNew
	config.Replicas = l.WantedReplicas(0)
	_, err := l.conn.jetStream.CreateStream(ctx, config)
	// A server removes the empty directories of a deleted stream later, which can hit the next one.
	if hasErrorCode(err, server.JSStreamCreateErrF) {
		_, err = l.conn.jetStream.CreateStream(ctx, config)
	}
	if err != nil && config.Replicas > 2 && l.conn.fixedReplicas == 0 && ctx.Err() == nil {
		config.Replicas = 2
		_, err = l.conn.jetStream.CreateStream(ctx, config)
	}
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) && config.Name == l.chunks.name {
		return nil
	}
	return l.explain(err)
}

// Delete removes the log and its store, if they exist.
func (l *Log) Delete(ctx context.Context) error {
	for _, s := range []*logStream{&l.entries, &l.chunks} {
		if err := l.explain(l.conn.jetStream.DeleteStream(ctx, s.name)); err != nil && !errors.Is(err, ErrNoLog) {
			return err
		}
	}
	return nil
}

// Append writes entry seq of the log with the given id, provided that seq-1 is the last entry. It
// returns nil when a majority has the entry. After ErrUnavailable or ErrDenied, this call has
// written nothing. After any other error, including ErrConflict, the entry may still appear, but
// only as seq. kind labels the entry, so that Last can find it.
func (l *Log) Append(ctx context.Context, id, kind string, seq uint64, data []byte) error {
	if err := l.checkConnection(); err != nil {
		return err
	}
	subject := l.prefix + "log." + id + "." + kind
	start := time.Now()
	_, err := l.conn.jetStream.Publish(ctx, subject, data, jetstream.WithExpectLastSequence(seq-1), jetstream.WithRetryAttempts(0))
	switch {
	case hasErrorCode(err, server.JSStreamWrongLastSequenceErrF), hasErrorCode(err, server.JSStreamWrongLastSequenceConstantErr):
		return ErrConflict
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return fmt.Errorf("%w: the log has no leader", ErrNoMajority)
	case denialIn(err) != nil:
		return denialIn(err)
	case err != nil && strings.Contains(l.conn.permissionError.since(start), subject):
		return fmt.Errorf("%w: %s", ErrDenied, l.conn.permissionError.since(start))
	}
	return err
}

// Read returns entry seq.
func (l *Log) Read(ctx context.Context, seq uint64) ([]byte, error) {
	s, err := l.open(ctx, &l.entries)
	if err != nil {
		return nil, err
	}
	return l.dataOf(s.GetMsg(ctx, seq))
}

// Last returns the last entry of a kind.
func (l *Log) Last(ctx context.Context, id, kind string) ([]byte, error) {
	return l.lastOf(ctx, &l.entries, l.prefix+"log."+id+"."+kind)
}

func (l *Log) lastOf(ctx context.Context, s *logStream, subject string) ([]byte, error) {
	handle, err := l.open(ctx, s)
	if err != nil {
		return nil, err
	}
	return l.dataOf(handle.GetLastMsgForSubject(ctx, subject))
}

func (l *Log) dataOf(m *jetstream.RawStreamMsg, err error) ([]byte, error) {
	if err != nil {
		return nil, l.explain(err)
	}
	return m.Data, nil
}

// Follow calls handle with entries as they are appended. It may miss some.
func (l *Log) Follow(handle func(data []byte)) (*Subscription, error) {
	return l.subscribe("appended.>", func(m *nats.Msg) { handle(m.Data) })
}

func (l *Log) subscribe(subject string, handle nats.MsgHandler) (*Subscription, error) {
	s, err := l.conn.client.Subscribe(l.prefix+subject, handle)
	if err != nil {
		return nil, fmt.Errorf("subscribe to %s: %w", l.prefix+subject, err)
	}
	return &Subscription{func() { s.Unsubscribe() }}, nil
}

// Trim removes the entries before one sequence number, and the chunks before another.
func (l *Log) Trim(ctx context.Context, entry, chunk uint64) error {
	return errors.Join(l.trim(ctx, &l.entries, entry), l.trim(ctx, &l.chunks, chunk))
}

func (l *Log) trim(ctx context.Context, s *logStream, before uint64) error {
	handle, err := l.open(ctx, s)
	if err != nil || before <= 1 { // To the server, 0 means everything.
		return err
	}
	return handle.Purge(ctx, jetstream.WithPurgeSequence(before))
}

// PutChunk stores data under a name, and returns its sequence number among the chunks.
func (l *Log) PutChunk(ctx context.Context, name string, data []byte) (seq uint64, err error) {
	if err := l.checkConnection(); err != nil {
		return 0, err
	}
	ack, err := l.conn.jetStream.Publish(ctx, l.prefix+"chunk."+name, data)
	if err != nil {
		return 0, l.explain(err)
	}
	return ack.Sequence, nil
}

// Chunk returns what PutChunk stored.
func (l *Log) Chunk(ctx context.Context, name string) ([]byte, error) {
	return l.lastOf(ctx, &l.chunks, l.prefix+"chunk."+name)
}
