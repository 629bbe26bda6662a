package routetable

import (
	"os"
	"testing"
)

// A member takes a table that is no mirror for its own, and puts it in the place of the cluster's.
func TestAMirrorIsStillOneAfterACrash(t *testing.T) {
	t.Parallel()
	dir, crashed, source := t.TempDir(), t.TempDir(), New()
	mirror, err := Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer mirror.Close()
	mirror.Follow(source)
	if _, err := mirror.Apply(source.Snapshot().Mirror()); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	recovered, err := Open(crashed, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer recovered.Close()
	if !recovered.Snapshot().IsMirror() {
		t.Error("the table has forgotten that it is a mirror")
	}
}
