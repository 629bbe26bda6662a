package quarantine

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestWhatABrokersErrorSaysOfAMessage(t *testing.T) {
	detach := func(c wire.Symbol) error { return &engine.LinkError{Condition: c, Remote: true} }
	for name, c := range map[string]struct {
		err                       error
		suspect, blame, linkAlone bool
	}{
		"an orderly end":      {},
		"a broken socket":     {err: io.EOF},
		"our own error":       {err: &engine.LinkError{Condition: wire.CondInvalidField}},
		"a deleted queue":     {err: detach(wire.CondResourceDeleted)},
		"a shutdown":          {err: &engine.ConnectionError{Condition: wire.CondConnectionForced, Remote: true}},
		"RabbitMQ's shutdown": {err: &engine.ConnectionError{Condition: "amqp:internal-error", Text: "Connection forced: shutdown", Remote: true}},
		"a wrapped crash":     {err: fmt.Errorf("b: %w", &engine.ConnectionError{Condition: "amqp:internal-error", Remote: true}), suspect: true, blame: true},
		"a bad field":         {err: detach(wire.CondInvalidField), suspect: true, blame: true, linkAlone: true},
		"a full broker":       {err: detach(wire.CondResourceLimitExceeded), suspect: true},
		"a denial":            {err: detach(wire.CondUnauthorizedAccess), suspect: true, linkAlone: true},
	} {
		r := RefusalOf(c.err)
		if r.MayBeMessage() != c.suspect || r.mayBlame() != c.blame || r.MayRefuseLink() != c.linkAlone {
			t.Errorf("%s: %+v may be a message: %v, blame one: %v, refuse a link: %v", name, r, r.MayBeMessage(), r.mayBlame(), r.MayRefuseLink())
		}
	}
}

func TestAStackTraceKeepsItsLinesUpToALimit(t *testing.T) {
	r := RefusalOf(&engine.LinkError{Condition: "amqp:internal-error", Text: strings.Repeat("at\n\tline ", 1000), Remote: true})
	if len(r.Reason) != 1000 || !strings.Contains(r.Reason, "at\n\tline at") {
		t.Errorf("got %q", r.Reason)
	}
}
