package app

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/logqueue"
)

// Log configures the log, which goes to standard error.
type Log struct {
	// Level is `debug`, `info`, `warn` or `error`. `routectl log-level` changes it until the next
	// reload. Default: `info`.
	Level string `yaml:"level"`
	// Format is `text` or `json`. Default: `text`.
	Format string `yaml:"format"`
}

// SetLog overrides the file's settings with --log-level and --log-format, if they are set.
func (c *Config) SetLog(flags Log) {
	if flags.Level != "" {
		c.Log.Level = flags.Level
		c.given("log.level", "--log-level")
	}
	if flags.Format != "" {
		c.Log.Format = flags.Format
		c.given("log.format", "--log-format")
	}
}

func (c *Config) checkLog() error {
	var all faults
	if _, err := parseLevel(cmp.Or(c.Log.Level, "info")); err != nil {
		all.add(c.at("log.level", err))
	}
	if f := c.Log.Format; f != "" && f != "text" && f != "json" {
		all.add(c.at("log.format", fmt.Errorf("%q: use text or json", f)))
	}
	return all.err()
}

func parseLevel(name string) (slog.Level, error) {
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if strings.EqualFold(name, level.String()) || (level == slog.LevelWarn && strings.EqualFold(name, "warning")) {
			return level, nil
		}
	}
	return slog.LevelInfo, fmt.Errorf("%.64q: use debug, info, warn or error", name)
}

// LogHandler writes a log whose level and format can change at any time. A router follows its
// configuration and `routectl log-level` if its logger is Fold of a LogHandler.
type LogHandler struct {
	ordinary, audit logFormats
	level           *slog.LevelVar // shared with the handlers that WithAttrs and WithGroup make
	useJSON         *atomic.Bool   // shared like level

	ordinaryQueue, auditQueue *logqueue.Writer // nil if lines are written at once
}

type logFormats struct{ text, json slog.Handler }

func newLogFormats(w io.Writer) logFormats {
	return logFormats{slog.NewTextHandler(w, nil), slog.NewJSONHandler(w, nil)}
}

// NewLogHandler returns a handler that writes text to w, from the level info on.
func NewLogHandler(w io.Writer) *LogHandler {
	formats := newLogFormats(w)
	return &LogHandler{ordinary: formats, audit: formats, level: new(slog.LevelVar), useJSON: new(atomic.Bool)}
}

// These are the bytes that may wait for the log's reader. Audit lines are never folded, so they
// come in larger bursts.
const (
	logCapacity   = 1 << 20
	auditCapacity = 4 << 20
)

// NewQueuedLogHandler is like NewLogHandler, but its handler never blocks.
func NewQueuedLogHandler(queue *logqueue.Queue) *LogHandler {
	ordinary := queue.NewWriter(logCapacity)
	h := NewLogHandler(ordinary)
	h.ordinaryQueue = ordinary
	h.auditQueue = queue.NewWriter(auditCapacity)
	h.audit = newLogFormats(h.auditQueue)
	return h
}

// logCounters returns the counts of dropped lines.
func (a *App) logCounters() map[string]uint64 {
	var ordinary, audit uint64
	if e := logEntityOf(a.log); e != nil && e.out.ordinaryQueue != nil {
		ordinary = e.out.ordinaryQueue.Dropped()
		audit = e.out.auditQueue.Dropped()
	}
	return map[string]uint64{"logLinesDropped": ordinary + audit, "auditLinesDropped": audit}
}

// Use applies settings that were validated.
func (h *LogHandler) Use(l Log) {
	level, _ := parseLevel(cmp.Or(l.Level, "info"))
	h.level.Set(level)
	h.useJSON.Store(l.Format == "json")
}

// Enabled implements slog.Handler.
func (h *LogHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level.Level() }

// Handle implements slog.Handler.
func (h *LogHandler) Handle(ctx context.Context, r slog.Record) error {
	formats := h.ordinary
	if admin.IsAudit(ctx) {
		formats = h.audit
	}
	if h.useJSON.Load() {
		return formats.json.Handle(ctx, r)
	}
	return formats.text.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h *LogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.derive(func(x slog.Handler) slog.Handler { return x.WithAttrs(attrs) })
}

// WithGroup implements slog.Handler.
func (h *LogHandler) WithGroup(name string) slog.Handler {
	return h.derive(func(x slog.Handler) slog.Handler { return x.WithGroup(name) })
}

func (h *LogHandler) derive(change func(slog.Handler) slog.Handler) *LogHandler {
	derived := *h
	derived.ordinary = logFormats{change(h.ordinary.text), change(h.ordinary.json)}
	derived.audit = logFormats{change(h.audit.text), change(h.audit.json)}
	return &derived
}

// logEntity is the entity type log of the management endpoint. Its operation SET-LEVEL takes the
// argument level.
type logEntity struct {
	fold *FoldHandler
	out  *LogHandler
}

// logEntityOf returns the entity of a logger, or nil if the logger's level cannot be changed.
func logEntityOf(log *slog.Logger) *logEntity {
	if fold, ok := log.Handler().(*FoldHandler); ok {
		if out, ok := fold.next.(*LogHandler); ok {
			return &logEntity{fold, out}
		}
	}
	return nil
}

// useLog applies the key log of a configuration that was validated.
func (a *App) useLog(c *Config) {
	if e := logEntityOf(a.log); e != nil {
		e.fold.Debug(false)
		e.out.Use(c.Log)
	}
}

func (*logEntity) Type() string         { return "log" }
func (*logEntity) Attributes() []string { return []string{"level", "format"} }
func (*logEntity) Operations() []string { return []string{"SET-LEVEL"} }

func (e *logEntity) List() []admin.Entity {
	level := e.out.level.Level()
	format := "text"
	if e.fold.Enabled(context.Background(), slog.LevelDebug) { // An admin of the mesh may have turned it on.
		level = slog.LevelDebug
	}
	if e.out.useJSON.Load() {
		format = "json"
	}
	return []admin.Entity{{"name": "log", "level": strings.ToLower(level.String()), "format": format}}
}

func (e *logEntity) Operate(caller admin.Caller, operation string, arguments admin.Arguments) (map[string]any, error) {
	if err := caller.May(access.RoleOperator, operation); err != nil {
		return nil, err
	}
	name, err := arguments.Text("level")
	if err != nil {
		return nil, err
	}
	level, err := parseLevel(name)
	if err != nil {
		return nil, admin.Refuse(admin.StatusBadRequest, "level %v", err)
	}
	// The change is logged if either the old or the new level lets it pass.
	e.out.level.Set(min(level, e.out.level.Level()))
	slog.New(e.fold).Info("log level changed", "to", strings.ToLower(name), "user", caller.User, "from", caller.Remote)
	e.out.level.Set(level)
	e.fold.Debug(false)
	return e.List()[0], nil
}
