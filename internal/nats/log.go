package nats

import (
	"context"
	"errors"
	"fmt"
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
	c               *Conn
	prefix          string // of all subjects
	entries, chunks logStream
}

// logStream is a stream with the handle that the client library needs to read from it.
type logStream struct {
	name   string
	handle atomic.Pointer[jetstream.Stream]
}

// Log returns the log of that name, which need not exist. A name is letters, digits, "-" and "_".
func (c *Conn) Log(name string) *Log {
	l := &Log{c: c, prefix: "fingerpost." + name + "."}
	l.entries.name, l.chunks.name = "FINGERPOST_LOG_"+name, "FINGERPOST_CHUNKS_"+name
	return l
}

// The errors of a Log that callers act on.
var (
	ErrNoLog    = errors.New("NATS has no such log")
	ErrNoEntry  = errors.New("the log has no such entry")
	ErrConflict = errors.New("another entry was appended first")

	// ErrUnavailable says that nothing was written.
	ErrUnavailable = errors.New("no majority of the NATS servers is available")
)

// errDisconnected is an ErrUnavailable.
type errDisconnected struct{}

func (errDisconnected) Error() string { return "NATS cannot be reached, so there is no majority" }
func (errDisconnected) Unwrap() error { return ErrUnavailable }

// LogState is what the leader of a log says about it.
type LogState struct {
	ID          string
	First, Last uint64    // sequence numbers; Last is 0 if nothing was ever appended
	Written     time.Time // of the last entry
	Replicas    int       // how many servers should hold the log
	Current     int       // how many of them are reachable and have all of it
}

// silentReplica is how long a replica may be silent and still count. It hears a heartbeat every second.
const silentReplica = 4 * time.Second

// State asks for the state of the log. It fails if the log could not take an entry.
func (l *Log) State(ctx context.Context) (LogState, error) {
	if err := l.checkConnection(); err != nil {
		return LogState{}, err
	}
	info, err := l.entries.refresh(ctx, l.c)
	if e := l.c.server; errors.Is(err, ErrUnavailable) && e != nil && e.srv.NumRemotes()+1 < len(l.c.cluster.Routes) {
		hint := ""
		if l.entries.handle.Load() == nil { // Otherwise the servers have had a majority since this one started.
			hint = "; all must run if none has a copy of the log yet"
		}
		err = fmt.Errorf("%w (%d of the %d servers of nats.routes are connected%s)", err, e.srv.NumRemotes()+1, len(l.c.cluster.Routes), hint)
	}
	if err != nil {
		return LogState{}, err
	}
	s := LogState{First: info.State.FirstSeq, Last: info.State.LastSeq, Written: info.State.LastTime, Replicas: info.Config.Replicas, Current: 1}
	if subjects := info.Config.Subjects; len(subjects) == 1 {
		s.ID = strings.TrimSuffix(strings.TrimPrefix(subjects[0], l.prefix+"log."), ".>")
	}
	if s.Replicas <= 1 {
		return s, nil
	}
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return s, fmt.Errorf("%w: the log has no leader", ErrUnavailable)
	}
	reachable := 1
	for _, r := range info.Cluster.Replicas {
		if isReachable(r) {
			if reachable++; r.Current {
				s.Current++
			}
		}
	}
	if reachable <= s.Replicas/2 {
		return s, fmt.Errorf("%w: %d of %d answer", ErrUnavailable, reachable, s.Replicas)
	}
	return s, nil
}

func isReachable(r *jetstream.PeerInfo) bool { return !r.Offline && r.Active < silentReplica }

// IsReplicatedWithout reports whether the log and its store have all their copies, or one at each of
// so many servers, and none at the server that is gone.
func (l *Log) IsReplicatedWithout(ctx context.Context, gone string, servers int) bool {
	for _, s := range []*logStream{&l.entries, &l.chunks} {
		info, err := s.refresh(ctx, l.c)
		if err != nil || info.Cluster == nil || info.Cluster.Leader == "" || info.Cluster.Leader == gone {
			return false
		}
		copies := 1
		for _, r := range info.Cluster.Replicas {
			if r.Name == gone {
				return false
			}
			if isReachable(r) && r.Current {
				copies++
			}
		}
		if copies < min(info.Config.Replicas, servers) {
			return false
		}
	}
	return true
}

// checkConnection fails if no request can succeed. A leader that has lost its followers takes
// seconds to notice, and the fate of what it accepts meanwhile is unknown.
func (l *Log) checkConnection() error {
	switch e := l.c.server; {
	case !l.c.Connected():
		return errDisconnected{}
	case e != nil && l.c.cluster.Listen != "" && e.srv.NumRoutes() == 0 && l.c.fixedReplicas != 1:
		return fmt.Errorf("%w: this router's server reaches no other", ErrUnavailable)
	}
	return nil
}

func (s *logStream) refresh(ctx context.Context, c *Conn) (*jetstream.StreamInfo, error) {
	handle, err := c.js.Stream(ctx, s.name)
	if err != nil {
		return nil, explainLogError(err)
	}
	s.handle.Store(&handle)
	return handle.CachedInfo(), nil
}

func (s *logStream) open(ctx context.Context, c *Conn) (jetstream.Stream, error) {
	if s.handle.Load() == nil {
		if _, err := s.refresh(ctx, c); err != nil {
			return nil, err
		}
	}
	return *s.handle.Load(), nil
}

// explainLogError translates the error of a request that writes no entry.
func explainLogError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return ErrNoLog
	case errors.Is(err, jetstream.ErrMsgNotFound):
		return ErrNoEntry
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w: JetStream does not answer", ErrUnavailable)
	case errors.Is(err, nats.ErrNoResponders):
		return fmt.Errorf("%w: JetStream does not answer (an external server needs -js)", ErrUnavailable)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

func hasErrorCode(err error, code server.ErrorIdentifier) bool {
	e, ok := errors.AsType[*jetstream.APIError](err)
	return ok && server.ErrorIdentifier(e.ErrorCode) == code
}

// Create makes an empty log. It fails if there is one with another id.
func (l *Log) Create(ctx context.Context, id string) error {
	if err := l.create(ctx, jetstream.StreamConfig{Name: l.chunks.name, Subjects: []string{l.prefix + "chunk.>"}}); err != nil {
		return err
	}
	subjects := l.prefix + "log." + id + ".>"
	return l.create(ctx, jetstream.StreamConfig{
		Name: l.entries.name, Subjects: []string{subjects}, RePublish: &jetstream.RePublish{Source: subjects, Destination: l.prefix + "appended.>"},
	})
}

// create makes a stream. While a cluster has too few servers it takes two replicas, and Replicate
// adds the others later.
func (l *Log) create(ctx context.Context, config jetstream.StreamConfig) error {
	config.Storage, config.Discard, config.Replicas = jetstream.FileStorage, jetstream.DiscardNew, l.WantedReplicas()
	_, err := l.c.js.CreateStream(ctx, config)
	// A server removes the empty directories of a deleted stream later, which can hit the next one.
	if hasErrorCode(err, server.JSStreamCreateErrF) {
		_, err = l.c.js.CreateStream(ctx, config)
	}
	if err != nil && config.Replicas > 2 && l.c.fixedReplicas == 0 && ctx.Err() == nil {
		config.Replicas = 2
		_, err = l.c.js.CreateStream(ctx, config)
	}
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) && config.Name == l.chunks.name {
		return nil
	}
	return explainLogError(err)
}

// WantedReplicas returns how many servers should hold the log.
func (l *Log) WantedReplicas() int {
	switch c := l.c; {
	case c.fixedReplicas > 0:
		return c.fixedReplicas
	case c.cluster.Listen != "" || c.server == nil && c.Connected() && c.nc.ConnectedClusterName() != "":
		return 3
	}
	return 1
}

// Replicate raises the number of replicas to WantedReplicas. It fails if there are too few servers.
func (l *Log) Replicate(ctx context.Context) error {
	for _, s := range []*logStream{&l.chunks, &l.entries} {
		info, err := s.refresh(ctx, l.c)
		if err != nil {
			return err
		}
		if config := info.Config; config.Replicas < l.WantedReplicas() {
			config.Replicas = l.WantedReplicas()
			if err := l.c.update(ctx, config); err != nil {
				return fmt.Errorf("replicate %s to %d servers: %w", s.name, config.Replicas, err)
			}
		}
	}
	return nil
}

// Delete removes the log and its store, if they exist.
func (l *Log) Delete(ctx context.Context) error {
	for _, s := range []*logStream{&l.entries, &l.chunks} {
		if err := explainLogError(l.c.js.DeleteStream(ctx, s.name)); err != nil && !errors.Is(err, ErrNoLog) {
			return err
		}
	}
	return nil
}

// Append writes entry seq of the log with that id, if seq-1 is the last one. It returns nil when a
// majority has the entry. After ErrUnavailable this call has written nothing. After any other
// error, ErrConflict too, the entry may still appear, but only as seq. kind is a word for Last.
func (l *Log) Append(ctx context.Context, id, kind string, seq uint64, data []byte) error {
	if err := l.checkConnection(); err != nil {
		return err
	}
	_, err := l.c.js.Publish(ctx, l.prefix+"log."+id+"."+kind, data, jetstream.WithExpectLastSequence(seq-1), jetstream.WithRetryAttempts(0))
	switch {
	case hasErrorCode(err, server.JSStreamWrongLastSequenceErrF), hasErrorCode(err, server.JSStreamWrongLastSequenceConstantErr):
		return ErrConflict
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return fmt.Errorf("%w: the log has no leader", ErrUnavailable)
	}
	return err
}

// Read returns entry seq.
func (l *Log) Read(ctx context.Context, seq uint64) ([]byte, error) {
	s, err := l.entries.open(ctx, l.c)
	if err != nil {
		return nil, err
	}
	return dataOf(s.GetMsg(ctx, seq))
}

// Last returns the last entry of a kind.
func (l *Log) Last(ctx context.Context, id, kind string) ([]byte, error) {
	return l.entries.lastOf(ctx, l.c, l.prefix+"log."+id+"."+kind)
}

func (s *logStream) lastOf(ctx context.Context, c *Conn, subject string) ([]byte, error) {
	handle, err := s.open(ctx, c)
	if err != nil {
		return nil, err
	}
	return dataOf(handle.GetLastMsgForSubject(ctx, subject))
}

func dataOf(m *jetstream.RawStreamMsg, err error) ([]byte, error) {
	if err != nil {
		return nil, explainLogError(err)
	}
	return m.Data, nil
}

// Follow calls handle with entries as they are appended. It may miss some.
func (l *Log) Follow(handle func(data []byte)) (*Subscription, error) {
	return l.subscribe("appended.>", func(m *nats.Msg) { handle(m.Data) })
}

func (l *Log) subscribe(subject string, handle nats.MsgHandler) (*Subscription, error) {
	s, err := l.c.nc.Subscribe(l.prefix+subject, handle)
	if err != nil {
		return nil, fmt.Errorf("subscribe to %s: %w", l.prefix+subject, err)
	}
	return &Subscription{func() { s.Unsubscribe() }}, nil
}

// Trim removes the entries before one sequence number, and the chunks before another.
func (l *Log) Trim(ctx context.Context, entry, chunk uint64) error {
	return errors.Join(l.entries.trim(ctx, l.c, entry), l.chunks.trim(ctx, l.c, chunk))
}

func (s *logStream) trim(ctx context.Context, c *Conn, before uint64) error {
	handle, err := s.open(ctx, c)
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
	ack, err := l.c.js.Publish(ctx, l.prefix+"chunk."+name, data)
	if err != nil {
		return 0, explainLogError(err)
	}
	return ack.Sequence, nil
}

// Chunk returns what PutChunk stored.
func (l *Log) Chunk(ctx context.Context, name string) ([]byte, error) {
	return l.chunks.lastOf(ctx, l.c, l.prefix+"chunk."+name)
}
