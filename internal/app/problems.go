package app

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/shownurl"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// reloadState is what the reloads have left undone.
type reloadState struct {
	refusal     error    // why the latest reload was refused; nil if it was not
	needRestart []string // the keys that the latest accepted reload could not change
}

func errorOf(kind, name, state, reason, advice string) problem.Problem {
	return problem.Problem{Severity: problem.SeverityError, Type: kind, Name: name, State: state, Reason: reason, Advice: advice}
}

// configProblems lists a refused configuration, and the keys that wait for a restart.
func (a *App) configProblems() (all []problem.Problem) {
	add := func(name, state, reason, advice string) {
		all = append(all, errorOf(problem.TypeConfiguration, name, state, reason, advice))
	}
	last := a.reloaded.Load()
	if last.refusal != nil {
		name := "(flags)"
		if a.config.file != "" {
			name = filepath.Base(a.config.file)
		}
		add(name, "refused", oneLine(last.refusal)+"; the previous configuration is in force", "correct this, and reload again")
	}
	for _, key := range last.needRestart {
		add(key, "needs-restart", "a reload cannot change "+key, "restart the router, or undo the change and reload again")
	}
	return all
}

// problems lists the files that are not in force.
func (s *secrets) problems() (all []problem.Problem) {
	add := func(key, state, reason, advice string) {
		all = append(all, errorOf(problem.TypeCredentials, key, state, reason, advice))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		if g.lastLogged != nil {
			state, remedy := judgeRefusal(g.lastLogged)
			add(g.key, state, oneLine(g.lastLogged)+"; the previous content is in force", remedy)
		}
	}
	if v := s.tokens.Load(); v != nil && v.IsFailing() {
		from := shownurl.Of(cmp.Or(v.Options().JWKS, v.Options().Issuer))
		add("oauth.jwks", "unreadable", fmt.Sprintf("the keys of %s cannot be loaded, so tokens with an unknown key are refused", from), "the log says what to correct")
	}
	return all
}

// judgeRefusal returns the state of a file that is not in force, and what to do about it.
func judgeRefusal(err error) (state, remedy string) {
	if errors.Is(err, errNeedsRestart) {
		return "needs-restart", "restart the router, or undo the change"
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return "unreadable", "put the file back, or let the router's user read it (chown, chmod); no reload is needed"
	}
	return "refused", "correct the file; no reload is needed"
}

// oneLine returns the text of an error, which may consist of several.
func oneLine(err error) string {
	return strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\n", "; "), "?")
}

// adapterProblems returns the mesh peers, relay servers and event links that are silent, down or
// limited to one tenant by accident.
func (a *App) adapterProblems() []problem.Problem {
	return slices.Concat(a.mesh.Problems(), a.config.tenantProblems(), a.relay.Problems(), a.events.Problems())
}
