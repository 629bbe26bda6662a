package backup

import (
	"crypto/rand"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// The entity type of backups at the management endpoint, and its operations. BEGIN answers with a
// session id. NEXT takes that id, and answers with the keys data and more. ABORT ends a session
// before its last chunk.
const (
	EntityType = "backup"
	OpBegin    = "BACKUP-BEGIN"
	OpNext     = "BACKUP-NEXT"
	OpAbort    = "BACKUP-ABORT"
)

const (
	chunkBytes = 256 << 10

	// A session keeps an old version of the table in memory, so there are few, and idle ones end.
	maxSessions = 8
	idleTimeout = time.Minute
)

// Service offers backups at the management endpoint. It is an admin.Provider and an admin.Operator.
type Service struct {
	router  Router
	log     *slog.Logger
	writers sync.WaitGroup

	mu       sync.Mutex          // guards sessions; a leaf
	sessions map[string]*session // keyed by id; nil after Close
}

// session is a backup that is being fetched.
type session struct {
	content *io.PipeReader
	idle    *time.Timer
}

// NewService returns the service of a router.
func NewService(r Router, log *slog.Logger) *Service {
	return &Service{router: r, log: log, sessions: map[string]*session{}}
}

// Type returns EntityType.
func (*Service) Type() string { return EntityType }

// Attributes returns none: the type has only operations.
func (*Service) Attributes() []string { return nil }

// List returns nil, because anyone who knows the id of a session can disturb it.
func (*Service) List() []admin.Entity { return nil }

// Operations returns the operations of Operate.
func (*Service) Operations() []string { return []string{OpBegin, OpNext, OpAbort} }

// OnlyReads implements admin.Reader.
func (*Service) OnlyReads(admin.Arguments) bool { return true }

// Operate runs an operation. It needs the role admin, because a backup has keys and the secrets of
// components.
func (s *Service) Operate(caller admin.Caller, operation string, arguments admin.Arguments) (map[string]any, error) {
	if err := caller.May(access.RoleAdmin, "backup"); err != nil {
		return nil, err
	}
	if operation == OpBegin {
		return s.begin(caller)
	}
	id, err := arguments.Text("session")
	if err != nil {
		return nil, err
	}
	if operation == OpNext {
		return s.next(id)
	}
	s.end(id)
	return map[string]any{}, nil
}

func (s *Service) begin(caller admin.Caller) (map[string]any, error) {
	write, err := s.router.capture(time.Now())
	if err != nil {
		return nil, admin.Refuse(admin.StatusInternal, "%v", err)
	}
	id := rand.Text()
	s.log.Info("backup requested", "user", caller.User, "remote", caller.Remote)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.sessions == nil:
		return nil, admin.Refuse(admin.StatusUnavailable, "the router is shutting down")
	case len(s.sessions) >= maxSessions:
		return nil, admin.Refuse(admin.StatusUnavailable, "%d backups are in progress: try again in a minute", maxSessions)
	}
	content, w := io.Pipe()
	s.sessions[id] = &session{content, time.AfterFunc(idleTimeout, func() { s.end(id) })}
	s.writers.Go(func() { w.CloseWithError(write(w)) })
	return map[string]any{"session": id}, nil
}

func (s *Service) next(id string) (map[string]any, error) {
	s.mu.Lock()
	x := s.sessions[id]
	s.mu.Unlock()
	if x == nil {
		return nil, admin.Refuse(admin.StatusNotFound, "no such backup is in progress: one ends if it is not read for %v", idleTimeout)
	}
	x.idle.Reset(idleTimeout)
	chunk := make([]byte, chunkBytes)
	n, err := io.ReadFull(x.content, chunk)
	if err != nil {
		s.end(id)
		if err != io.EOF && err != io.ErrUnexpectedEOF {
			return nil, admin.Refuse(admin.StatusInternal, "the backup has failed: %v", err)
		}
	}
	return map[string]any{"data": chunk[:n], "more": err == nil}, nil
}

func (s *Service) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.sessions[id]; x != nil {
		x.stop()
		delete(s.sessions, id)
	}
}

func (x *session) stop() {
	x.idle.Stop()
	x.content.Close()
}

// Close ends the backups that are under way, and refuses new ones.
func (s *Service) Close() {
	s.mu.Lock()
	for _, x := range s.sessions {
		x.stop()
	}
	s.sessions = nil
	s.mu.Unlock()
	s.writers.Wait()
}
