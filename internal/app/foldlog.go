package app

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
)

// FoldWindow is the period in which repeats of a log line are suppressed.
const FoldWindow = 10 * time.Second

// The bounds of the fold.
const (
	maxFolded = 256 // distinct messages that are tracked; further ones are not folded
	maxAlike  = 5   // lines with the same message and different attributes that pass in a window
)

// Fold wraps a handler so that it suppresses repeats. An identical line passes once in 10 s. Lines
// with the same message but other attributes, mostly client addresses, pass five times. When the
// window ends, one more line reports the number of suppressed lines in the attribute "repeated".
// Flush writes that line at once.
func Fold(h slog.Handler) *FoldHandler {
	return &FoldHandler{next: h, state: &foldState{alike: map[string]*alike{}, now: time.Now, after: time.AfterFunc}}
}

// FoldHandler is the handler that Fold returns.
type FoldHandler struct {
	next  slog.Handler
	scope string // the attributes and groups from WithAttrs and WithGroup
	state *foldState
}

type foldState struct {
	now   func() time.Time
	after func(time.Duration, func()) *time.Timer
	debug atomic.Bool

	mu    sync.Mutex // guards the fields below
	alike map[string]*alike
}

// alike tracks the lines with the same level and message in one window.
type alike struct {
	until  time.Time
	seen   map[string]struct{} // the attributes of the lines that passed
	passed int
	held   int
	last   slog.Record  // the last suppressed line
	by     slog.Handler // the handler that would have written it
	timer  *time.Timer  // nil while nothing is suppressed
}

// Enabled asks the wrapped handler. While Debug is on, all levels from debug up are enabled. A line
// of the audit log passes at every level, so that an operator cannot turn it off.
func (f *FoldHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return admin.IsAudit(ctx) || f.next.Enabled(ctx, l) || (l >= slog.LevelDebug && f.state.debug.Load())
}

// Debug turns debug logging on, whatever the wrapped handler's level, or returns to that level.
func (f *FoldHandler) Debug(on bool) { f.state.debug.Store(on) }

// WithAttrs implements slog.Handler. The new handler shares the record of repeats.
func (f *FoldHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	scope := f.scope
	for _, a := range attrs {
		scope += a.String() + "\x00"
	}
	return &FoldHandler{next: f.next.WithAttrs(attrs), scope: scope, state: f.state}
}

// WithGroup implements slog.Handler. The new handler shares the record of repeats.
func (f *FoldHandler) WithGroup(name string) slog.Handler {
	return &FoldHandler{next: f.next.WithGroup(name), scope: f.scope + name + "\x01", state: f.state}
}

// Handle writes the line, or suppresses it. A line of the audit log is never suppressed, nor is the
// beginning or the end of a problem, which have limits of their own.
func (f *FoldHandler) Handle(ctx context.Context, r slog.Record) error {
	isOfProblem := r.Message == diagnosis.LogBegan || r.Message == diagnosis.LogEnded || r.Message == diagnosis.LogOmitted
	if !admin.IsAudit(ctx) && !isOfProblem && !f.state.passes(f, r) {
		return nil
	}
	return f.next.Handle(ctx, r)
}

func (s *foldState) passes(f *FoldHandler, r slog.Record) bool {
	kind := r.Level.String() + "\x00" + r.Message
	line := f.scope
	r.Attrs(func(a slog.Attr) bool { line += a.String() + "\x00"; return true })
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.alike[kind]
	if a != nil && a.held == 0 && !now.Before(a.until) {
		delete(s.alike, kind)
		a = nil
	}
	if a == nil {
		if len(s.alike) >= maxFolded {
			s.forget(now)
		}
		if len(s.alike) >= maxFolded {
			return true
		}
		a = &alike{until: now.Add(FoldWindow), seen: map[string]struct{}{}}
		s.alike[kind] = a
	}
	if _, again := a.seen[line]; !again && a.passed < maxAlike {
		a.seen[line] = struct{}{}
		a.passed++
		return true
	}
	a.held++
	a.last = r.Clone()
	a.by = f.next
	if a.timer == nil {
		a.timer = s.after(max(a.until.Sub(now), 0), func() { s.over(kind, a) })
	}
	return false
}

// forget drops the entries whose window has ended without a suppressed line. The caller holds mu.
func (s *foldState) forget(now time.Time) {
	maps.DeleteFunc(s.alike, func(_ string, a *alike) bool { return a.held == 0 && !now.Before(a.until) })
}

// over ends a window, and logs how many lines were suppressed.
func (s *foldState) over(kind string, a *alike) {
	s.mu.Lock()
	if s.alike[kind] != a {
		s.mu.Unlock()
		return
	}
	delete(s.alike, kind)
	a.timer.Stop()
	s.mu.Unlock()
	r := a.last
	r.AddAttrs(slog.Int("repeated", a.held))
	a.by.Handle(context.Background(), r)
}

// Flush logs the counts of all suppressed lines now.
func (f *FoldHandler) Flush() {
	s := f.state
	s.mu.Lock()
	held := map[string]*alike{}
	for kind, a := range s.alike {
		if a.held > 0 {
			held[kind] = a
		}
	}
	s.mu.Unlock()
	for kind, a := range held {
		s.over(kind, a)
	}
}
