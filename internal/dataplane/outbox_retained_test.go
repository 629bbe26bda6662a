package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// editingRetainer stores nothing, and has the table edited while it is asked.
type editingRetainer struct {
	dataplane.Retainer
	edit func()
}

func (x editingRetainer) Retain(string, [16]byte, *dataplane.Message, dataplane.Retry, *routetable.Snapshot) ([]*dataplane.Receipt, bool) {
	x.edit()
	return nil, false
}

func TestARetainedMessageTakesTheRoutesThatTheRetainerWasShown(t *testing.T) {
	if rerunSimulated(t, TestARetainedMessageTakesTheRoutesThatTheRetainerWasShown) {
		return
	}
	b := startBroker(t, brokerScript{})
	r := start(t, dataplane.Options{}, "topic:T --> "+b.url+"/q")
	r.node.SetRetainer("topic", editingRetainer{edit: func() { r.table.Delete("topic:T", b.url+"/q") }})
	p := &publisher{t: t, in: r.node.NewInlet(dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic")}})}
	receipt, err := p.in.SendDurable("topic:T", p.payload("1"), dataplane.RetryAll)
	if p.in.Flush(); receipt == nil {
		t.Fatalf("SendDurable returns no receipt and the error %v, want a receipt", err)
	}
	pass(time.Second)
	b.wantBodies("1")
	if n := r.table.Snapshot().Len(); n != 0 {
		t.Errorf("the table has %d routes", n)
	}
}
