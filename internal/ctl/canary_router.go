package ctl

import (
	"context"
	"errors"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/ctl/canary"
)

// canaryRouter is the canary.Router behind a management connection. It connects again after a failure.
type canaryRouter struct {
	remote
	connect       func(context.Context) (caller, error)
	name, address string
}

func (t *canaryRouter) Read(wantsPlan bool) (_ admin.CanaryReading, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	isNew := t.caller == nil // It may reach a member that has yet to catch up.
	if isNew {
		if t.caller, err = t.connect(ctx); err != nil {
			return admin.CanaryReading{}, err
		}
	}
	a, err := t.ask(ctx, "CANARY", map[string]any{"pattern": t.name, "address": t.address, "sync": isNew, "plan": wantsPlan})
	var readings []admin.CanaryReading
	if err == nil {
		readings, err = readAnswers[admin.CanaryReading](a, "CANARY", 1)
	}
	if err != nil {
		t.close()
		return admin.CanaryReading{}, err
	}
	return readings[0], nil
}

func (t *canaryRouter) Edit(ops []canary.Op, ifRevision uint64, command string) (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	x, err := t.apply(ctx, editsOf(ops), applyOptions{ifRevision: &ifRevision, command: command})
	if hasStatus(err, admin.StatusConflict) { // Other refusals have this status too.
		if now, failed := t.Read(false); failed != nil {
			return 0, failed
		} else if now.Revision != ifRevision {
			return 0, canary.ErrStale
		}
	}
	if isTransient(err) {
		t.close()
	}
	return x.Revision, err
}

func (t *canaryRouter) IsTransient(err error) bool { return isTransient(err) }

func (t *canaryRouter) close() {
	if t.caller != nil {
		t.remote.close()
		t.caller = nil
	}
}

func editsOf(ops []canary.Op) (edits []edit) {
	for _, op := range ops {
		edits = append(edits, edit{operation: op.Operation, arguments: op.Arguments})
	}
	return edits
}

func hasStatus(err error, status int) bool {
	refusal, ok := errors.AsType[*statusError](err)
	return ok && refusal.status == status
}
