package ctl

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

func TestARefusedTokenIsToldOfScopes(t *testing.T) {
	e := endpoint{addr: "amqp://h", password: "eyJhbGciOiJSUzI1NiJ9.e30.c2ln"}
	if text := errorText(e.explain(t.Context(), engine.ErrAuthentication)); !strings.Contains(text, "needs a scope") || strings.Contains(text, e.password) {
		t.Errorf("got %s", text)
	}
}
