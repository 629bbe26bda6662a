package wire

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"
)

func padded(performative []byte) []byte {
	b, start := BeginFrame([]byte("earlier frames"), FrameAMQP, 0)
	return PadFrame(append(b, performative...), start)[start:]
}

func TestPadFrameAddsTheTrailingFields(t *testing.T) {
	rejected := (&State{Kind: Rejected, Error: &Error{Condition: "x"}}).Append(nil)
	for name, c := range map[string]struct {
		performative []byte
		want         string
	}{
		"an empty list":    {(&End{}).Append(nil), "005317 c00201 40"},
		"an unnamed error": {(&Close{Error: &Error{Condition: CondUnnamed}}).Append(nil), "005318 c00a01 00531d c00403 404040"},
		"a transfer":       {(&Transfer{Handle: 1}).Append(nil), "005314 c00d0b 5201 40404040404040404040"},
		"an error in a state": {
			(&Disposition{Role: RoleReceiver, Settled: true, State: rejected}).Append(nil),
			"005315 c01706 41434041 005325 c00c01 00531d c00603 a30178 4040 40",
		},
		"a malformed state": {
			(&Disposition{State: []byte("\x00\x53\x25\xc0\x02\x01\xa1")}).Append(nil),
			"005315 c00d06 42434040 005325 c00201 a1 40",
		},
	} {
		frame := padded(c.performative)
		if got := hex.EncodeToString(frame[FrameHeaderSize:]); got != strings.ReplaceAll(c.want, " ", "") {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if h, err := ParseFrameHeader(frame); err != nil || int(h.Size) != len(frame) {
			t.Errorf("%s: the header is %+v for %d bytes: %v", name, h, len(frame), err)
		}
	}
}

// A state comes from a peer, so it may be any value.
func FuzzPadFrame(f *testing.F) {
	f.Add((&State{Kind: Rejected}).Append(nil))
	f.Add((&State{Kind: Rejected, Error: &Error{Condition: "x", Description: strings.Repeat("y", 248)}}).Append(nil))
	f.Fuzz(func(t *testing.T, state []byte) {
		var before, after State
		var d Disposition
		performative := (&Disposition{State: state}).Append(nil)
		if _, err := d.Parse(performative); err != nil || !bytes.Equal(d.State, state) {
			return
		}
		if _, err := d.Parse(padded(performative)[FrameHeaderSize:]); err != nil {
			t.Fatalf("%x: %v", state, err)
		}
		if before.Parse(state) != nil {
			return
		}
		if err := after.Parse(d.State); err != nil || after.Kind != before.Kind || (after.Error == nil) != (before.Error == nil) {
			t.Errorf("%x became %x: %v", state, d.State, err)
		}
	})
}
