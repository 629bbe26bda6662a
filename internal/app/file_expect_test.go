package app

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestAFileThatFailsItsExpectTestsIsLoadedWithAWarning(t *testing.T) {
	t.Parallel()
	d := newTableDir(t)
	warning := func() any { return fileEntity{d.files}.List()[0]["warning"] }
	const want = "t.routes: line 2: expect test failed: a: got null, want amqp://b"
	d.write("t.routes", "a --> null\nexpect: a --> amqp://b\n")
	for _, when := range []string{"at the first start", "after a restart that finds the routes in the state"} {
		d.files = newTableFiles(admin.New(d.table, admin.Options{}), slog.New(slog.NewTextHandler(d.log, nil)))
		if err := d.use("t.routes"); err != nil || d.rows() != "a>null" || warning() != want {
			t.Fatalf("%s: %v, routes %s, warning %q", when, err, d.rows(), warning())
		}
	}
	if got := d.log.String(); strings.Count(got, `level=WARN msg="table file fails its expect tests`) != 2 {
		t.Errorf("the log is %s", got)
	}
	d.replace("t.routes", "a --> amqp://b\nexpect: a --> amqp://b\n")
	if d.files.poll(func(*tableFile) bool { return true }); warning() != "" {
		t.Errorf("the mended file has the warning %q", warning())
	}
}
