package components

import (
	"bytes"
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

func TestTraceState(t *testing.T) {
	for sampled, state := range map[bool]string{true: "kf=1", false: "a=b"} {
		if got, want := spanOf("unreadable", "a=b", sampled), proto.AppendSpan(nil, nil, nil, state, 0); !bytes.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
