package ctl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// largeTable returns a table of 300 routes that is larger than a chunk. Its last line is 601.
func largeTable() string {
	var b strings.Builder
	for i := range 300 {
		fmt.Fprintf(&b, "# route %d\np%d --> null ; note=%s\n", i, i, strings.Repeat("x", 4000))
	}
	return b.String() + "# end\n"
}

// rowsOnlyRouter offers to take no file as it is, as if each were too large.
type rowsOnlyRouter struct{ *coreCaller }

func (d rowsOnlyRouter) call(ctx context.Context, q call) (reply, error) {
	a, err := d.coreCaller.call(ctx, q)
	if m, ok := a.body.(map[string]any); ok {
		delete(m, "maxFile")
	}
	return a, err
}

func runOn(router caller, stdin string, argv ...string) string {
	var out bytes.Buffer
	r := &run{env: Env{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}}
	if router != nil {
		r.management = router
	}
	r.run(context.Background(), argv)
	return out.String()
}

func TestALoadKeepsToTheRoutersLargestMessage(t *testing.T) {
	t.Parallel()
	large := largeTable()
	for limit, table := range map[uint64]string{1 << 20: large, 4 << 10: large[:strings.Index(large, "# route 10\n")]} {
		core := admin.New(routetable.New(), admin.Options{})
		node := dataplane.New(core, dataplane.Options{MaxMessage: limit})
		defer node.Stop(context.Background())
		address, err := node.Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		out := runOn(nil, table, "--url", "amqp://"+address.String(), "load", "-")
		if want := fmt.Sprint(strings.Count(table, "-->"), " added"); !strings.HasPrefix(out, want) {
			t.Errorf("limit %d: got %q, want %q", limit, out, want)
		}
	}
}

func TestAnEditOfALargeFileKeepsItsText(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "large.routes")
	if err := os.WriteFile(name, []byte(largeTable()), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := runOn(nil, "add new null\ndelete p100 null\n", "--file", name, "apply", "-"); out != "1 added, 1 removed\n" {
		t.Fatalf("got %q, want %q", out, "1 added, 1 removed\n")
	}
	want := strings.NewReplacer("# route 100\np100 --> null ; note="+strings.Repeat("x", 4000)+"\n", "", "# end\n", "new  --> null\n# end\n").Replace(largeTable())
	if got, _ := os.ReadFile(name); string(got) != want {
		t.Errorf("got %d bytes that end with %q, want %d", len(got), got[len(got)-40:], len(want))
	}
}

func TestAFileOverTheLimitIsRefusedByItsSize(t *testing.T) {
	t.Parallel()
	name := filepath.Join(t.TempDir(), "huge.routes")
	if err := cmp.Or(os.WriteFile(name, []byte("a --> null\n"), 0o600), os.Truncate(name, admin.MaxLoadBytes+1)); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"load", "diff"} {
		var out bytes.Buffer
		r := &run{env: Env{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}}
		r.management = failing{errors.New("the router was asked")}
		r.run(context.Background(), []string{command, name})
		if want := command + ": " + name + " is over 256 MiB"; !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}
