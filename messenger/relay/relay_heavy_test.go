//go:build heavy

package relay_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/messenger/relay"
)

func TestNoJSONIsNotSent(t *testing.T) {
	c, f := newScripted(t).connect(relay.Options{})
	long := strings.Repeat("x", 16<<20)
	for _, head := range []string{`1}],"op":"x"`, "\"\xff\"", " ", `"` + long + `"`} {
		_, err := c.Request(t.Context(), "t", raw(head), nil)
		wantCode(t, err, relay.BadRequest)
	}
	_, err := c.Request(t.Context(), "\xff", nil, nil)
	wantCode(t, err, relay.BadRequest)
	_, err = c.Serve(t.Context(), "\xff", nil)
	wantCode(t, err, relay.BadRequest)
	wantCode(t, c.Unserve(t.Context(), "\xff"), relay.BadRequest)
	f.wantSilence()
}
