package ctl

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestOnlyAnOperatorWithoutAnEditListForgets(t *testing.T) {
	m := newMovingRouter(t)
	var audit bytes.Buffer
	admin.SetAuditLog(m.core, slog.New(slog.NewTextHandler(&audit, nil)))
	scope, err := routetable.NewScope([]string{"orders"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	forget := func(words ...string) (stdout, stderr string, status int) {
		var out, errs bytes.Buffer
		r := &run{management: m, env: Env{Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }}}
		status = r.run(t.Context(), append([]string{"survey", "--forget"}, words...))
		return out.String(), errs.String(), status
	}
	operator := admin.Caller{User: "ann", Role: access.RoleOperator}
	for _, c := range []struct {
		as    admin.Caller
		words []string
		want  string
	}{
		{admin.Caller{Role: access.RoleViewer}, []string{"orders"}, "operator"},
		{admin.Caller{Role: access.RoleOperator, Scope: scope}, []string{"orders"}, "without an edit list"},
		{operator, []string{"ordrs"}, `no address matches "ordrs"`},
		{operator, []string{""}, "one pattern"},
		{operator, []string{"orders", "other"}, "one pattern"},
		{operator, []string{"orders", "--backlog"}, "no --backlog"},
	} {
		m.as = c.as
		_, stderr, status := forget(c.words...)
		wantParts(t, "the refusal", stderr, c.want)
		if status == 0 || !admin.SurveyOf(m.core).Has("orders") {
			t.Errorf("%v: status %d, or the address is forgotten", c.words, status)
		}
	}
	stdout, stderr, status := forget("ord*")
	if status != 0 || stdout != "forgot what was seen of 1 address: orders\n" || admin.SurveyOf(m.core).Has("orders") {
		t.Errorf("status %d:\n%s%s", status, stdout, stderr)
	}
	wantParts(t, "the audit log", audit.String(), `event="edit refused" | event=edit user=ann | what="forget-survey ord*"`)
}
