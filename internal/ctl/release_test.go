package ctl

import (
	"context"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestARouterTwoReleasesOlderIsReadButNotEdited(t *testing.T) {
	t.Parallel()
	table := routetable.New()
	node := dataplane.New(admin.New(table, admin.Options{}), dataplane.Options{Version: "0.1.1"})
	t.Cleanup(func() { node.Stop(context.Background()) })
	address, err := node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	file := writeTemp(t, "t.routes", "a --> null\n")
	for line, isRefused := range map[string]bool{
		"add a null": true, "load " + file: true, "rollback 0 --dry-run": true, "drain amqp://h --dry-run": true, "undo a": true,
		"status": false, "store -": false, "list": false, "history": false, "diff " + file: false,
	} {
		_, said, _ := routectl(t, append(strings.Fields(line), "--url", address.String())...)
		if strings.Contains(said, "more than one release before") != isRefused {
			t.Errorf("%s: %s", line, said)
		}
	}
	if table.Revision() != 0 {
		t.Errorf("the table is at revision %d", table.Revision())
	}
}
