package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/problem"
)

func get(target, etag string) *httptest.ResponseRecorder {
	mux := http.NewServeMux()
	mux.HandleFunc(FilesPattern, ServeFile)
	r, w := httptest.NewRequest(http.MethodGet, target, nil), httptest.NewRecorder()
	r.Header.Set("If-None-Match", etag)
	mux.ServeHTTP(w, r)
	return w
}

func TestEverythingThatThePageLoadsIsEmbedded(t *testing.T) {
	targets := regexp.MustCompile(`/api/v1/console/[\w./-]+`).FindAllString(page, -1)
	scripts, _ := fs.Glob(files, "static/pages/*.js")
	more, _ := fs.Glob(files, "static/*.js")
	for _, name := range append(scripts, more...) {
		text, _ := files.ReadFile(name)
		if unsafe := regexp.MustCompile(`dangerouslySetInnerHTML|\.(inner|outer)HTML|insertAdjacentHTML|https?://`).Find(text); unsafe != nil {
			t.Errorf("%s has %s", name, unsafe)
		}
		for _, m := range regexp.MustCompile(`from "(\.[^"]+)"`).FindAllSubmatch(text, -1) {
			targets = append(targets, path.Join("/api/v1/console", path.Dir(strings.TrimPrefix(name, "static/")), string(m[1])))
		}
	}
	if len(targets) < 50 {
		t.Errorf("only %d references were found", len(targets))
	}
	for _, target := range targets {
		w := get(target, "")
		if w.Code != http.StatusOK || strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
			t.Errorf("%s: %d %v", target, w.Code, w.Header())
		}
		if again := get(target, w.Header().Get("ETag")); again.Code != http.StatusNotModified {
			t.Errorf("%s with its ETag: %d", target, again.Code)
		}
	}
	if w := get("/api/v1/console/lib", ""); w.Code != http.StatusNotFound {
		t.Errorf("a directory: %d", w.Code)
	}
}

func TestTheConsoleAndRoutectlHaveTheSameWordsForAHopThatIsDown(t *testing.T) {
	script, _ := files.ReadFile("static/states.js")
	listed := regexp.MustCompile(`DOWN_STATES = \[(.*)\]`).FindSubmatch(script)[1]
	for _, state := range []problem.HopState{
		problem.HopIdle, problem.HopConnected, problem.HopRefused, problem.HopAway, problem.HopFailed, problem.HopDraining, problem.HopDrained,
		problem.HopUnreachable, problem.HopSilent, problem.HopBlocked, problem.HopFailing, problem.StateStandbyDown,
	} {
		word := problem.StateWord(problem.TypeHop, string(state))
		if isDown := strings.Contains(string(listed), `"`+string(state)+`"`); isDown != (word == "down") {
			t.Errorf("%s: routectl says %s, and the console's list is %s", state, word, listed)
		}
	}
}
