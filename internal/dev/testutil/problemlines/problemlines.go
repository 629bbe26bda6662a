package problemlines

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const maxWords = 30

var (
	statusLine = regexp.MustCompile(`(?m)^((?:error|warning|ended): .*?\([a-z-]+\)(?: at [^:]*)?:|(?:error|warning|ended):)(.*)(\n  .*)*`)
	errorText  = regexp.MustCompile(`: [^;]*`)
)

func checkLength(t testing.TB, subject, reason string) {
	t.Helper()
	if n := len(strings.Fields(subject + " " + errorText.ReplaceAllString(reason, ""))); n > maxWords {
		t.Errorf("a problem has %d words apart from error texts, want at most %d: %s %s", n, maxWords, subject, reason)
	}
}

// CheckStatus checks the length of each problem's line in the output of routectl status.
func CheckStatus(t testing.TB, output string) {
	t.Helper()
	for _, parts := range statusLine.FindAllStringSubmatch(output, -1) {
		checkLength(t, parts[1], parts[2])
		if strings.HasPrefix(parts[1], "ended:") && strings.Contains(parts[0], "in the last minute") {
			t.Errorf("an ended problem speaks of the last minute: %s", parts[0])
		}
	}
}

// Log is the writer of a slog.JSONHandler. It checks the length of each problem in the log.
type Log struct {
	T testing.TB

	mu    sync.Mutex
	began []string
}

// Write takes one line of the log.
func (l *Log) Write(line []byte) (int, error) {
	var x struct{ Msg, Type, Name, State, Summary, Reason, Also string }
	if json.Unmarshal(line, &x) != nil || !strings.HasPrefix(x.Msg, "problem ") {
		return len(line), nil
	}
	checkLength(l.T, strings.Join([]string{x.Type, x.Name, x.State, x.Summary}, " "), x.Reason+"; "+x.Also)
	l.mu.Lock()
	defer l.mu.Unlock()
	if x.Msg == "problem began" {
		l.began = append(l.began, string(line))
	}
	return len(line), nil
}

// Began returns the lines that say that a problem has begun.
func (l *Log) Began() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.began)
}
