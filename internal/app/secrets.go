package app

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/tokenlogin"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/adapter/relay"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// secrets watches the files of users, certificates and passwords. A changed file is read again, and
// applies to new connections. If it is invalid, the previous content stays in force, and the error
// is listed as a problem until the file is corrected. It is logged again only if its text changes.
type secrets struct {
	// Set at construction, never changed.
	node  *dataplane.Node
	relay *relay.Broker
	fixed []*secretGroup // the files whose paths a reload cannot change
	log   *slog.Logger

	refusedUsers, refusedCertificates, refusedHops, refusedKeys atomic.Uint64

	metricsLogin   atomic.Bool // http.metrics is login
	httpLogin      atomic.Bool // the HTTP listener refuses ANONYMOUS
	servesProfiles atomic.Bool // http.profiles

	mu     sync.Mutex // guards the fields below
	config Config
	// the TLS settings in force, by configuration path
	tls    map[string]*atomic.Pointer[tls.Config]
	access dataplane.Access
	hops   dataplane.Hops
	tokens atomic.Pointer[tokenlogin.Verifier] // nil without oauth; counters reads it without the lock
	groups []*secretGroup
}

// secretGroup is a set of files that are read together.
type secretGroup struct {
	what    string // the group's name in the log
	key     string // the configuration key, which status names in a problem
	paths   []string
	read    func() error   // reads the files, and applies their content
	refused *atomic.Uint64 // counts refusals; nil if there is no metric

	seen   map[string]fileState
	failed bool // the last read failed, so the files are not in force
	// rereadDue means that the files are read once more before an error is logged, because files that
	// belong together do not change at the same instant.
	rereadDue  bool
	lastLogged error // the last error that was logged; nil if the files are in force
}

// fileState is the state of a file when it was last checked.
type fileState struct {
	info os.FileInfo // nil if the file could not be opened
	at   time.Time
	sum  [sha256.Size]byte // a hash of the content, or of the read error
}

// secretsEvery is how often the files are checked.
const secretsEvery = time.Second

func newSecrets(log *slog.Logger) *secrets {
	return &secrets{log: log, tls: map[string]*atomic.Pointer[tls.Config]{}}
}

// use applies the login and TLS settings of a new configuration. Listeners that open later get
// their TLS from listenerTLS.
func (s *secrets) use(c Config, now *secured) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config = c
	s.access = now.access
	s.hops = now.hops
	s.metricsLogin.Store(c.HTTP.Metrics == "login")
	s.httpLogin.Store(!c.httpAllowsAnonymous())
	s.servesProfiles.Store(c.HTTP.Profiles)
	for path, t := range now.listeners {
		if s.tls[path] == nil {
			s.tls[path] = &atomic.Pointer[tls.Config]{}
		}
		s.tls[path].Store(t)
	}
	if now.keys != nil {
		if err := forbidDumps(); err != nil {
			s.log.Warn("a crash dump may hold data of the relay", "error", err)
		}
	}
	if s.relay != nil {
		s.relay.SetKeys(now.keys)
	}
	if s.node != nil {
		s.node.SetAccess(now.access)
		s.node.SetHops(now.hops)
	}
	for _, f := range now.openFiles {
		s.log.Warn("a secret file is readable by other users", "file", f, "do", "chmod 600 "+f)
	}
	s.groups = s.groupsOf(&s.config)
	for _, g := range s.groups {
		g.paths = slices.DeleteFunc(g.paths, isNoFile)
		changed := g.refresh()
		g.rereadDue = g.rereadDue || changed || g.failed // A fixed group has state from before this call.
		for _, seen := range g.seen {                    // A file may have changed while it was being read.
			g.rereadDue = g.rereadDue || seen.info == nil || !seen.info.ModTime().Before(now.began)
		}
	}
}

func isNoFile(path string) bool { return path == "" || isVariable(path) }

// relayGroups returns the group of the relay's keys file, if there is one.
func (s *secrets) relayGroups(c *Config) (groups []*secretGroup) {
	if c.Relay.Keys != "" {
		groups = append(groups, &secretGroup{what: "relay keys", key: "relay.keys", paths: []string{c.Relay.Keys}, refused: &s.refusedKeys, read: func() error {
			k, err := c.relayKeys()
			if err == nil {
				s.relay.SetKeys(k)
			}
			return err
		}})
	}
	return groups
}

// groupsOf returns the groups of files that a configuration names.
func (s *secrets) groupsOf(c *Config) (groups []*secretGroup) {
	groups = slices.Concat(s.relayGroups(c), s.fixed)
	// Each token review reads this file again.
	if token := c.Components.TokenReview.TokenFile; token != "" {
		groups = append(groups, &secretGroup{what: "token for reviews", key: "components.tokenReview.token", paths: []string{token}, read: func() error {
			_, err := readSecret(token)
			return err
		}})
	}
	if c.Users != "" {
		groups = append(groups, &secretGroup{what: "users", key: "users", paths: []string{c.Users}, refused: &s.refusedUsers, read: func() error {
			u, err := c.users()
			if err == nil {
				err = s.checkNotBlank(c.Users, u)
			}
			if err == nil {
				s.access.Users = u
				s.node.SetAccess(s.access)
			}
			return err
		}})
	}
	for path, l := range c.withTLS() {
		at := s.tls[path]
		if at == nil {
			continue
		}
		paths := []string{l.TLS.Cert, l.TLS.Key}
		if l.TLS.ClientCA != "" {
			paths = append(paths, l.TLS.ClientCA)
		}
		groups = append(groups, &secretGroup{what: "certificate of " + l.URL, key: path, paths: paths, refused: &s.refusedCertificates, read: func() error {
			t, _, err := l.tlsConfig()
			if err == nil {
				at.Store(t)
			}
			return err
		}})
	}
	var paths []string
	for _, h := range c.Hops {
		for _, p := range h.files() {
			if *p != "" && !slices.Contains(paths, *p) {
				paths = append(paths, *p)
			}
		}
	}
	if len(paths) > 0 {
		groups = append(groups, &secretGroup{what: "passwords and certificates of hops", key: "hops", paths: paths, refused: &s.refusedHops, read: func() error {
			h, err := c.hops()
			if err == nil {
				s.hops = h
				s.node.SetHops(h)
			}
			return err
		}})
	}
	return groups
}

// checkNotBlank refuses a blank users file in place of one with users. A command that writes the file
// leaves it blank until it has succeeded, and every client would be closed meanwhile. The caller holds mu.
func (s *secrets) checkNotBlank(path string, next dataplane.Users) error {
	inForce, hadFile := s.access.Users.(*users.Directory)
	read, hasFile := next.(*users.Directory)
	if hadFile && inForce.Len() > 0 && hasFile && read.IsBlank() {
		return fmt.Errorf("%s: the file is empty (for no users, write users: [])", path)
	}
	return nil
}

// checkReload refuses a new configuration for what the watcher would refuse in a changed file.
func (s *secrets) checkReload(c *Config, next *secured) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkNotBlank(c.Users, next.access.Users); err != nil {
		return c.at("users", err)
	}
	return nil
}

// errNeedsRestart is the refusal of a file that is read only at the start.
var errNeedsRestart = errors.New("it has changed, and is read only when the router starts")

// followStartFiles watches the files that are read only at start-up. A change to one is reported as
// not in force.
func (s *secrets) followStartFiles(c *Config) {
	follow := func(key, path string) {
		if isNoFile(path) {
			return
		}
		inForce, _ := readSecret(path) // Start-up reads the file too, and reports any error.
		s.fixed = append(s.fixed, &secretGroup{what: key, key: key, paths: []string{path}, read: func() error {
			text, err := readSecret(path)
			if err == nil && !bytes.Equal(text, inForce) {
				return fmt.Errorf("%s: %w", path, errNeedsRestart)
			}
			return err
		}})
	}
	follow("events.tokens", c.Events.Tokens)
	for i, l := range c.Events.Links {
		follow(fmt.Sprintf("events.links[%d].token", i), l.TokenFile)
	}
	for i, p := range c.Mesh.Peers {
		follow(fmt.Sprintf("mesh.peers[%d].keyFile", i), p.KeyFile)
		follow(fmt.Sprintf("mesh.peers[%d].secret", i), p.SecretFile)
		follow(fmt.Sprintf("mesh.peers[%d].ca", i), p.CA)
	}
}

// metricsNeedLogin reports whether the current configuration closes /metrics.
func (s *secrets) metricsNeedLogin() bool { return s.metricsLogin.Load() }

// listenerTLS returns the TLS settings of the listener whose certificate is at a path of the
// configuration, or nil for plain TCP. Each handshake uses the certificate that is in force at that
// time.
func (s *secrets) listenerTLS(path string) *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.tls[path]
	if at == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return at.Load(), nil },
	}
}

// watch checks the files until ctx ends, both periodically and after a change notification.
func (s *secrets) watch(ctx context.Context) {
	w := &fileWatch{what: "users, keys and certificates", log: s.log, every: secretsEvery, dirs: map[string]os.FileInfo{}, paths: s.paths}
	w.open()
	defer w.close()
	t := time.NewTicker(secretsEvery)
	defer t.Stop()
	sign := time.NewTimer(time.Hour)
	defer sign.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.events:
			sign.Reset(defaultTiming.quiet)
		case <-w.errors:
			sign.Reset(0)
		case <-sign.C:
			s.check()
		case <-t.C:
			w.follow()
			s.check()
		}
	}
}

// paths returns the watched files.
func (s *secrets) paths() (paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		paths = append(paths, g.paths...)
	}
	return paths
}

// check reads what has changed.
func (s *secrets) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		changed := g.refresh()
		if !changed && !g.rereadDue {
			continue
		}
		err := g.read()
		switch {
		case err == nil:
			g.failed = false
			g.rereadDue = false
			g.lastLogged = nil
			s.log.Info("files reloaded", "what", g.what)
		case !g.failed:
			g.failed = true
			g.rereadDue = true
		default:
			g.rereadDue = false
			if g.lastLogged == nil || g.lastLogged.Error() != err.Error() {
				g.lastLogged = err
				if g.refused != nil {
					g.refused.Add(1)
				}
				s.log.Error("reload failed: keeping the previous version", "what", g.what, "error", err)
			}
		}
	}
}

// refresh reports whether the content of one of the files has changed since the last call.
func (g *secretGroup) refresh() (changed bool) {
	if g.seen == nil {
		g.seen = map[string]fileState{}
	}
	for _, p := range g.paths {
		was, known := g.seen[p]
		now := fileState{at: time.Now()}
		now.info, _ = statReadable(p)
		if known && was.sameFile(now) {
			continue
		}
		text, err := readSecret(p)
		if err != nil {
			text = []byte(err.Error())
		}
		now.sum = sha256.Sum256(text)
		g.seen[p] = now
		changed = changed || (known && was.sum != now.sum)
	}
	return changed
}

// sameFile reports whether the metadata alone shows that the file is unchanged.
func (g fileState) sameFile(now fileState) bool {
	if g.info == nil || now.info == nil {
		return false
	}
	return os.SameFile(g.info, now.info) && g.info.Size() == now.info.Size() && g.info.ModTime().Equal(now.info.ModTime()) &&
		g.at.Sub(g.info.ModTime()).Abs() >= racy
}

// counters returns the counts of files and keys that could not be read.
func (s *secrets) counters() map[string]uint64 {
	var keysFailing uint64
	if v := s.tokens.Load(); v != nil && v.IsFailing() {
		keysFailing = 1
	}
	return map[string]uint64{
		"oauthKeysFailing": keysFailing,
		"relayKeysRefused": s.refusedKeys.Load(), "usersRefused": s.refusedUsers.Load(), "certificatesRefused": s.refusedCertificates.Load(), "hopsRefused": s.refusedHops.Load(),
	}
}
