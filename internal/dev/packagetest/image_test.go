//go:build packages

package packagetest

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// image is a built image: its files, and how it asks to be run.
type image struct {
	root   string
	Config struct {
		User                 string
		Env, Entrypoint, Cmd []string
		Volumes              map[string]struct{}
	}
}

// buildImage builds deploy/Dockerfile without a download. The minimal Debian stands in for the Go
// image, with this machine's Go and its caches mounted.
func buildImage(t *testing.T) image {
	t.Helper()
	h := host(t, checkout)
	storage := t.TempDir()
	buildah := func(args ...string) string {
		t.Helper()
		own := []string{"buildah", "--root", storage + "/root", "--runroot", storage + "/run", "--storage-driver", "vfs"}
		return strings.TrimSpace(h.run(slices.Concat(own, args)...))
	}
	goEnv := func(name string) string {
		t.Helper()
		return strings.TrimSpace(h.run("go", "env", name))
	}

	h.run("go", "mod", "download")
	buildah("from", "--name", "base", "scratch")
	buildah("add", "base", debianRoot, "/")
	buildah("config", "--env", "PATH=/usr/local/go/bin:/usr/bin", "--env", "HOME=/root", "--env", "GOFLAGS="+goEnv("GOFLAGS"),
		"--env", "GOPROXY=off", "--env", "GOMODCACHE=/gomod", "--env", "GOCACHE=/gocache", "base")
	buildah("commit", "--rm", "base", "stand-in")
	buildah("build", "--from", "stand-in", "--pull-never", "--isolation", "chroot", "--format", "docker",
		"--volume", goEnv("GOROOT")+":/usr/local/go:ro", "--volume", goEnv("GOMODCACHE")+":/gomod:ro", "--volume", goEnv("GOCACHE")+":/gocache",
		"--file", "deploy/Dockerfile", "--build-arg", "VERSION="+version, "--tag", "fingerpost", ".")

	var inspected struct{ OCIv1 image }
	if err := json.Unmarshal([]byte(buildah("inspect", "--type", "image", "fingerpost")), &inspected); err != nil {
		t.Fatal(err)
	}
	built := inspected.OCIv1
	buildah("from", "--pull-never", "--name", "files", "fingerpost")
	built.root = buildah("mount", "files")
	return built
}

// stateVolume is the only directory that a container of the image can write to.
const stateVolume = "/var/lib/fingerpost"

// startContainer does the part of a container runtime, in namespaces that unshare has made.
// Its arguments are the root, the volume, the user, and the command.
const startContainer = `
	root=$1 volume=$2 user=$3
	shift 3
	ip link set lo up
	mkdir -p "$root/proc"
	mount --bind -o ro "$root" "$root"
	mount -t proc proc "$root/proc"
	mount --bind "$volume" "$root` + stateVolume + `"
	exec chroot --userspec="$user" "$root" "$@"`

// ownVariables returns the image's environment without PATH, since the runtime's tools are the host's.
func (i image) ownVariables() []string {
	return slices.DeleteFunc(slices.Clone(i.Config.Env), func(v string) bool { return strings.HasPrefix(v, "PATH=") })
}

// start runs the image's own command as the image's user, with a read-only root.
func (i image) start(t *testing.T, volume string) (system, *job) {
	t.Helper()
	unshare := []string{"unshare", "--mount", "--net", "--pid", "--fork", "sh", "-ec", startContainer, "sh", i.root, volume, i.Config.User}
	router := host(t, ".").start(slices.Concat([]string{"env"}, i.ownVariables(), unshare, i.Config.Entrypoint, i.Config.Cmd)...)
	user, _, _ := strings.Cut(i.Config.User, ":")
	// Linux keeps 15 characters of a process's name.
	c := system{t: t, dir: stateVolume, env: i.Config.Env, pid: router.awaitContainer("fingerpost-rout"), user: user}
	awaitText(t, "ready", router.output)
	return c, router
}

func TestImageRunsTheReadme(t *testing.T) {
	built := buildImage(t)
	if built.Config.User != "65532:65532" {
		t.Fatalf("the image's user is %q, and the manual and the manifests say 65532", built.Config.User)
	}
	if _, ok := built.Config.Volumes[stateVolume]; !ok {
		t.Fatalf("the image's volumes are %v, want %s", built.Config.Volumes, stateVolume)
	}
	// As in Docker, a new volume gets the owner and mode of the image's directory.
	volume := filepath.Join(t.TempDir(), "volume")
	host(t, ".").run("cp", "-a", built.root+stateVolume, volume)

	c, router := built.start(t, volume)
	c.checkPrograms("/usr")
	c.checkCopyright("/usr")
	c.want("no problems", "routectl", "status")
	c.wantFailure("read-only file system", "routectl", "store", "/tmp/routes.yaml")
	c.followReadme()

	// "docker stop" sends SIGTERM to the first process.
	if err := syscall.Kill(c.pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-router.ended:
	case <-time.After(patience):
		t.Fatalf("the router has not stopped:\n%s", router.output())
	}
	if !router.cmd.ProcessState.Success() {
		t.Errorf("the router has ended with %v:\n%s", router.cmd.ProcessState, router.output())
	}

	c, _ = built.start(t, volume)
	c.want("route:blue", "routectl", "list")

	// Arguments replace the image's configuration, and the state still goes to the volume.
	built.Config.Cmd = []string{"--listen", "amqp://127.0.0.1:5672"}
	c, _ = built.start(t, volume)
	c.run("routectl", "add", "kept", "null")
	host(t, ".").run("test", "-d", volume+"/fingerpost-state/5672")
}
