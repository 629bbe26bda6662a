package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// backUp fills a router's table and takes a backup.
func backUp(t *testing.T, r *router) (file string) {
	t.Helper()
	r.ctl(t, "add", "orders", "null", "--note", "HOME")
	r.ctl(t, "add", "audit/*", "null", "--selector", "amount > 5")
	r.ctl(t, "add", "onward", r.url()+"/orders")
	file = filepath.Join(t.TempDir(), "router.backup")
	if err := os.WriteFile(file, nil, 0o644); err != nil { // All may read the file that it replaces.
		t.Fatal(err)
	}
	r.ctl(t, "backup", file)
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
		t.Errorf("the backup: %v, %v", info, err)
	}
	return file
}

// checkCopy starts a single router from a backup of backUp, beside the original.
func checkCopy(t *testing.T, original *router, file string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	original.ctl(t, "restore", file, "--state", dir)
	copied := startKept(t, dir)
	for _, command := range [][]string{{"store", "-"}, {"history"}} {
		if got, want := copied.ctl(t, command...), original.ctl(t, command...); got != want {
			t.Errorf("%s at the copy:\n%s\nat the original:\n%s", command[0], got, want)
		}
	}
	copied.ctl(t, "send", "onward", "this is not a loop")
	copied.ctl(t, "rollback", "2")
	if list := copied.ctl(t, "list"); !strings.Contains(list, "orders") || strings.Contains(list, "onward") {
		t.Errorf("after a rollback:\n%s", list)
	}
}

func TestABackupRunsBesideItsOriginal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := startKept(t, dir)
	file := backUp(t, r)
	checkCopy(t, r, file)

	same := t.TempDir()
	r.ctl(t, "restore", file, "--state", same, "--keep-node-id")
	if got, want := readText(t, same, "value.node"), readText(t, dir, "value.node"); got != want {
		t.Errorf("node id %q, want %q", got, want)
	}
	startKept(t, same).stop()
	if secret := readText(t, dir, "value.reply-secret"); secret == readText(t, same, "value.reply-secret") {
		t.Error("the copy has the original's secret")
	}
	cutShort, empty := filepath.Join(t.TempDir(), "short"), t.TempDir()
	writeFile(t, cutShort, readText(t, file)[:2000])
	for _, c := range []struct{ file, dir, want string }{{file, dir, "in use"}, {file, same, "not empty"}, {cutShort, empty, "truncated"}} {
		before := fmt.Sprint(fileNames(t, c.dir))
		_, stderr, status := r.tryCtl(t, "restore", c.file, "--state", c.dir)
		if after := fmt.Sprint(fileNames(t, c.dir)); status != 1 || !strings.Contains(stderr, c.want) || after != before {
			t.Errorf("status %d, %q; want 1, %q; files %s, before %s", status, stderr, c.want, after, before)
		}
	}
}

func TestTheBackupOfAMemberRunsAloneOrFoundsACluster(t *testing.T) {
	t.Parallel()
	startAsMember := func(dir string) *router {
		config := filepath.Join(t.TempDir(), "router.yaml")
		writeFile(t, config, "name: a\ncluster: {name: east}\n")
		r := startKept(t, dir, "--config", config)
		eventually(t, "the member takes edits", func() bool { return strings.Contains(r.ctl(t, "cluster", "status", "-o", "json"), `"ok"`) })
		return r
	}
	r := startAsMember(t.TempDir())
	file := backUp(t, r)
	checkCopy(t, r, file)

	dir := t.TempDir()
	r.ctl(t, "restore", file, "--state", dir)
	rebuilt := startAsMember(dir)
	for _, member := range []*router{r, rebuilt} {
		if out := member.ctl(t, "add", "later", "null"); !strings.Contains(out, "(revision 4)") {
			t.Errorf("the next edit: %s", out)
		}
	}
	if got, want := rebuilt.ctl(t, "store", "-"), r.ctl(t, "store", "-"); got != want {
		t.Errorf("the new cluster has:\n%s\nthe old one:\n%s", got, want)
	}
}

func TestABackupHasTheComponentObjectsAndTheirHistory(t *testing.T) {
	t.Parallel()
	for name, more := range map[string]string{"of a single router": "nats: 'off'", "of a member": "name: a\ncluster: {name: east}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			path := func(name string) string { return filepath.Join(dir, name) }
			const components = "components: {file: components.yaml, grpc: '127.0.0.1:0', genesis: '127.0.0.1:0'}\n"
			writeFile(t, path("components.yaml"), readText(t, "../testdata/components/components.yaml"))
			writeFile(t, path("original.yaml"), components+more)
			writeFile(t, path("copy.yaml"), components+"nats: 'off'")
			put := func(r *router, variable string) string {
				writeFile(t, path("next.yaml"), "environments: {prod: {vars: {who: Everybody, sub: prod}, secrets: {key: {env: "+variable+"}}}}")
				_, stderr, _ := r.tryCtl(t, "component", "put", "-f", path("next.yaml"))
				return stderr
			}
			original := startKept(t, path("original"), "--config", path("original.yaml"))
			for _, secret := range []string{"HOME", "PATH"} {
				eventually(t, "the objects are put", func() bool { return put(original, secret) == "" })
			}
			original.ctl(t, "backup", path("backup"))
			original.ctl(t, "restore", path("backup"), "--state", path("copy"))
			copied := startKept(t, path("copy"), "--config", path("copy.yaml"))
			if got, want := copied.ctl(t, "component", "list"), original.ctl(t, "component", "list"); got != want {
				t.Errorf("the copy has:\n%s\nthe original:\n%s", got, want)
			}
			// A put of the object that is there makes no revision.
			expectSecret := func(secret string) {
				t.Helper()
				before := copied.ctl(t, "history")
				if failure := put(copied, secret); failure != "" || copied.ctl(t, "history") != before {
					t.Errorf("the copy lacks the secret %q: %s\n%s", secret, failure, before)
				}
			}
			expectSecret("PATH")
			copied.ctl(t, "rollback", "1")
			expectSecret("HOME")
		})
	}
}
