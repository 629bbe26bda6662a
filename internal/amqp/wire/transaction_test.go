package wire

import (
	"bytes"
	"reflect"
	"testing"
)

// What parses as a declare or a discharge is the same when it is written and parsed again.
func FuzzTxnControl(f *testing.F) {
	f.Add((&TxnControl{}).Append(nil))
	f.Add((&TxnControl{IsDischarge: true, TxnID: []byte("id"), Fail: true}).Append(nil))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var first, second TxnControl
		if first.Parse(payload) != nil {
			return
		}
		first.IsGlobal = false
		if err := second.Parse(first.Append(nil)); err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%+v became %+v: %v", first, second, err)
		}
	})
}

// SplitTransactional agrees with State.Parse.
func FuzzSplitTransactional(f *testing.F) {
	f.Add([]byte(EncodedAccepted))
	f.Add((&State{Kind: Transactional, TxnID: []byte("id"), Outcome: []byte(EncodedAccepted)}).Append(nil))
	f.Fuzz(func(t *testing.T, raw []byte) {
		id, outcome, ok := SplitTransactional(raw)
		var s State
		if s.Parse(raw) != nil {
			return
		}
		if ok != (s.Kind == Transactional) {
			t.Fatalf("SplitTransactional(%x) reports %v for a state of the kind %v", raw, ok, s.Kind)
		}
		if ok && !(bytes.Equal(id, s.TxnID) && bytes.Equal(outcome, s.Outcome)) {
			t.Fatalf("SplitTransactional(%x) = %q, %q, want %q, %q", raw, id, outcome, s.TxnID, s.Outcome)
		}
	})
}
