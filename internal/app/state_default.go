package app

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/store/journal"
	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A router that is told nothing of its state gets a directory under fingerpost-state. The port of its first
// listener names a new one, since two routers of one machine differ in that. A record beside each directory
// says who has used it last, so that a configuration file finds it again after its listeners have changed:
//
//	fingerpost-state/.gitignore
//	fingerpost-state/5672/
//	fingerpost-state/5672.user     {"file":"router.yaml","port":"5671"}

// stateUser is the record of a default directory.
type stateUser struct {
	// File is the configuration file, relative to the parent of fingerpost-state. It is empty if the
	// file does not decide the port, and so may serve several routers.
	File string `json:"file,omitempty"`
	Port string `json:"port"` // see portName
}

const (
	userSuffix  = ".user"
	maxUserSize = 16 << 10

	// placeValue holds the fileIdentity of a default directory, which a copy of it does not have.
	placeValue = "place"
)

// KeepStateByDefault gives a router that is told nothing of its state a directory under parent. With
// port 0 a router is not the same after a restart, and gets none.
func (c *Config) KeepStateByDefault(parent string) {
	if c.State != "" || c.stateChoice.isOff || len(c.Listeners) == 0 {
		return
	}
	user := stateUser{Port: portName(c.Listeners[0])}
	if user.Port == "" {
		return
	}
	if c.fileDecidesPort() {
		base, _ := filepath.Abs(parent)
		user.File, _ = filepath.Abs(c.file)
		if relative, err := filepath.Rel(base, user.File); err == nil {
			user.File = relative
		}
	}
	c.State, c.stateChoice.user = c.findState(filepath.Join(parent, "fingerpost-state"), user)
	c.stateChoice.byDefault = c.State
}

// portName returns a listener's port, with its host if that is a particular one. It is empty for port 0.
func portName(l Listener) string {
	address, _ := listenAddress(l.URL) // validate reports a bad one.
	host, port, _ := net.SplitHostPort(strings.ToLower(address))
	name := strings.TrimLeft(port, "0")
	if name != "" && !slices.Contains([]string{"", "0.0.0.0", "::", "127.0.0.1", "::1", "localhost"}, host) {
		name += "-" + strings.ReplaceAll(host, ":", "_") // Windows allows no colon.
	}
	return name
}

// fileDecidesPort reports whether the configuration file alone gives the first listener.
func (c *Config) fileDecidesPort() bool {
	key := "listeners"
	if c.hasDefaultListeners {
		key = "cluster.advertise"
	}
	return c.file != "" && c.flags[key] == "" && !c.hasVariablePort
}

// hasVariablePort reports whether the environment has a say in the first listener of a configuration.
func hasVariablePort(doc *yaml.Node) bool {
	var written struct {
		Listeners []struct{ URL string }
		Cluster   struct{ Advertise string }
	}
	_ = doc.Decode(&written) // checkKeys reports a mistake.
	first := written.Cluster.Advertise
	if len(written.Listeners) > 0 {
		first = written.Listeners[0].URL
	}
	return strings.Contains(first, "${")
}

// findState returns the directory of a user under root, which need not exist yet, and the record for it.
func (c *Config) findState(root string, user stateUser) (string, stateUser) {
	var ofPort, ofLaterPort string
	record := user
	for _, dir := range stateDirectories(root) {
		last, isRecorded := readStateUser(dir)
		_, err := os.Stat(filepath.Join(filepath.Dir(root), last.File))
		hasFile := last.File != "" && !errors.Is(err, fs.ErrNotExist)
		switch {
		case last == user, last.File != "" && last.File == user.File:
			return dir, user
		case last.Port == user.Port && !hasFile:
			ofPort = dir
			record = user
		case last.Port == user.Port && user.File == "": // A router that is started by hand in a file's place.
			ofPort = dir
			record = last
		case !isRecorded && user.File != "" && slices.ContainsFunc(c.Listeners, func(l Listener) bool { return portName(l) == last.Port }):
			ofLaterPort = dir // A listener was put in front, in the restart that upgrades from 0.12.0.
		}
	}
	if found := cmp.Or(ofPort, ofLaterPort); found != "" {
		return found, record
	}
	dir := filepath.Join(root, user.Port)
	for i := 2; slices.Contains(stateDirectories(root), dir); i++ {
		dir = filepath.Join(root, fmt.Sprintf("%s.%d", user.Port, i))
	}
	return dir, user
}

// stateDirectories lists the directories under root. A link may lead to one.
func stateDirectories(root string) (dirs []string) {
	entries, _ := os.ReadDir(root) // Opening the state reports a failure.
	for _, e := range entries {
		if e.IsDir() || e.Type() == fs.ModeSymlink {
			dirs = append(dirs, filepath.Join(root, e.Name()))
		}
	}
	return dirs
}

// readStateUser returns the record of a directory. Without one, its name is its port.
func readStateUser(dir string) (user stateUser, isRecorded bool) {
	text, err := smallfile.Read(dir+userSuffix, maxUserSize)
	if err != nil || json.Unmarshal(text, &user) != nil {
		return stateUser{Port: filepath.Base(dir)}, false
	}
	return user, true
}

// makeStateRoot makes fingerpost-state, and keeps it out of git, because routes may contain passwords.
// Another user's router must see whether its own directory exists. Opening the state reports a failure.
func makeStateRoot(root string) {
	_ = os.Mkdir(root, 0o755)
	ignore := filepath.Join(root, ".gitignore")
	if info, err := os.Stat(ignore); err != nil || info.Size() == 0 {
		_ = os.WriteFile(ignore, []byte("*\n"), 0o644)
	}
}

// markDefaultState writes the record and the place of a default directory, unless they are right. A failure
// does not stop the router, and stateDisk tries again.
func (a *App) markDefaultState() {
	c := &a.config
	if c.stateChoice.byDefault == "" || c.State == "" {
		return
	}
	if last, isRecorded := readStateUser(c.State); !isRecorded || last != c.stateChoice.user {
		text, _ := json.Marshal(c.stateChoice.user)
		if statefile.Write(c.State+userSuffix, append(text, '\n')) == nil {
			_ = os.Chmod(c.State+userSuffix, 0o644)
		}
	}
	if place, _ := a.table.ReadValue(placeValue); string(place) != fileIdentity(c.State) {
		_ = a.table.WriteValue(placeValue, []byte(fileIdentity(c.State)))
	}
}

// isStateACopy reports whether a default directory was made in another place.
func (a *App) isStateACopy() bool {
	place, err := a.table.ReadValue(placeValue)
	return a.config.stateChoice.byDefault != "" && err == nil && string(place) != fileIdentity(a.config.State)
}

// isBlankState reports whether a state directory is missing, or has only what a router makes at its start.
func isBlankState(dir string) bool {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	err := fs.WalkDir(os.DirFS(dir), ".", func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if info, err := e.Info(); err != nil || !journal.IsBlank(info) {
			return fs.ErrExist
		}
		return nil
	})
	return err == nil
}

// unusedTables warns of the stored tables beside a default directory that was empty at the start, since
// the operator may expect one of them. The first change of the table ends that.
func (a *App) unusedTables() (all []problem.Problem) {
	own := a.config.stateChoice.byDefault
	if own == "" || !a.isStartedEmpty || a.table.Revision() != a.firstRevision {
		return nil
	}
	for _, dir := range stateDirectories(filepath.Dir(own)) {
		if _, err := os.ReadDir(dir); err != nil || dir == own || isBlankState(dir) {
			continue
		}
		if _, isInUse := journal.Holder(dir); !isInUse {
			all = append(all, problem.Problem{
				Severity: problem.SeverityWarning, Type: problem.TypeDisk, Name: dir, State: "unused",
				Reason: "the router has started without stored routes, and no router uses the table in " + dir,
				Advice: "to take that table, start the router with --state " + shellword.Quote(dir),
			})
		}
	}
	return all
}
