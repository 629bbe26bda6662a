package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// serveCore runs a node until the test ends, and returns its URL.
func serveCore(t *testing.T, core *admin.Core, access dataplane.Access) string {
	node := dataplane.New(core, dataplane.Options{Access: access})
	t.Cleanup(func() { node.Stop(context.Background()) })
	address, err := node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return "amqp://" + address.String()
}

// fixedProblems is a ProblemFinder whose problems never end.
type fixedProblems []problem.Problem

func (all fixedProblems) Gather(admin.Gathering) problem.Report {
	return problem.Report{Own: slices.Clone(all)}
}

func (fixedProblems) GatherEnded(admin.Gathering, time.Duration) problem.EndedProblems {
	return problem.EndedProblems{}
}

func TestStatusShowsTheProblemsAndTheirWorst(t *testing.T) {
	core := admin.New(routetable.New(), admin.Options{})
	admin.SetProblemFinder(core, fixedProblems{{Severity: problem.SeverityWarning, Type: "move", Name: "orders\x1b[2J", State: "stuck", Reason: "no such queue"}})
	url := serveCore(t, core, dataplane.Access{})
	for form, want := range map[string]string{"wide": `warning: move orders\x1b[2J (stuck): no such queue`, "json": `"WARNING"`} {
		if out, errs, status := routectl(t, "--url", url, "status", "-o", form); status != exitDone || !strings.Contains(out, want) {
			t.Errorf("status %d, want %s in:\n%s%s", status, want, out, errs)
		}
	}
}

func TestStatusBeginsWithTheProblems(t *testing.T) {
	for want, problems := range map[string][]problem.Problem{
		"no problems\n\n": nil,
		"error: hop a (down): down; since 1970-01-01 00:01:00Z\n\n": {{Since: time.Unix(60, 0), Severity: problem.SeverityError, Type: "hop", Name: "a", State: "away", Reason: "down"}},
	} {
		core := admin.New(routetable.New(), admin.Options{})
		admin.SetProblemFinder(core, fixedProblems(problems))
		if out, errs, status := routectl(t, "--url", serveCore(t, core, dataplane.Access{}), "status"); status != exitDone || !strings.HasPrefix(out, want) {
			t.Errorf("status %d, want %q first:\n%s%s", status, want, out, errs)
		}
	}
}

func TestOnlyALocalAdminManagesAtTheConnectionLimit(t *testing.T) {
	for _, isLocal := range []bool{true, false} {
		access := dataplane.Access{Limits: dataplane.Limits{Connections: 1}, DistrustLoopback: !isLocal, AnonymousRole: access.RoleAdmin}
		url := serveCore(t, admin.New(routetable.New(), admin.Options{}), access)
		leak, err := amqp.Dial(t.Context(), url, &amqp.ConnOptions{ContainerID: "the-leak"})
		if err != nil {
			t.Fatal(err)
		}
		out, errs, _ := routectl(t, "--url", url, "connections")
		if strings.Contains(out, "the-leak") != isLocal {
			t.Errorf("local %v: got %s%s", isLocal, out, errs)
		}
		if _, errs, _ := routectl(t, "--url", url, "send", "orders", "x"); !strings.Contains(errs, "too many connections") {
			t.Errorf("local %v: send: %s", isLocal, errs)
		}
		leak.Close()
	}
}
