package app

import (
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
	// IsUnedited says that the table has only what table files have put into it.
	IsUnedited bool `json:"unedited,omitempty"`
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

// stateClaim is a reason for a router to use a directory. A greater one wins.
type stateClaim int

const (
	noClaim        stateClaim = iota
	ofLaterPort               // 0.12.0 has made it, and a listener was put in front in the restart that upgrades
	ofAnotherFile             // another file with the same port has it, and keeps it
	ofPort                    // it was last used at this port, by no file that still exists
	ownUnedited               // the file has used it, and would lose no edit with it
	ownUneditedNow            // the same, and last at this port
	ofOldRelease              // 0.12.0 has made it for this port
	ownState                  // the router has used it, and it may have edits
)

// findState returns the directory of a user under root, which need not exist yet, and the record for it.
func (c *Config) findState(root string, user stateUser) (dir string, record stateUser) {
	all := stateDirectories(root)
	dir = filepath.Join(root, user.Port)
	for i := 2; slices.Contains(all, dir); i++ {
		dir = filepath.Join(root, fmt.Sprintf("%s.%d", user.Port, i))
	}
	record = user
	best := noClaim
	for _, candidate := range all {
		last, isRecorded := readStateUser(candidate)
		if claim := c.claim(filepath.Dir(root), user, last, isRecorded); claim > best {
			best = claim
			dir = candidate
			record = user
			if claim == ofAnotherFile {
				record.File = last.File
			}
		}
	}
	return dir, record
}

// claim returns the claim of user to a directory that last has used. Their files are relative to parent.
func (c *Config) claim(parent string, user, last stateUser, isRecorded bool) stateClaim {
	hasPort := last.Port == user.Port
	isOwn := last.File == user.File && (user.File != "" || hasPort)
	switch {
	case !isRecorded && hasPort:
		return ofOldRelease
	case !isRecorded && user.File != "" && slices.ContainsFunc(c.Listeners, func(l Listener) bool { return portName(l) == last.Port }):
		return ofLaterPort
	case isOwn && !last.IsUnedited:
		return ownState
	case isOwn && hasPort:
		return ownUneditedNow
	case isOwn:
		return ownUnedited
	}
	port, hasFile := last.presentPort(parent)
	switch {
	case port != user.Port:
		return noClaim
	case hasFile:
		return ofAnotherFile
	}
	return ofPort
}

// presentPort returns the port that the user's file gives now, or else the recorded one.
func (u stateUser) presentPort(parent string) (port string, hasFile bool) {
	if u.File == "" {
		return u.Port, false
	}
	parent, _ = filepath.Abs(parent)
	c, err := ReadConfig(filepath.Join(parent, u.File))
	if err != nil {
		return u.Port, !errors.Is(err, fs.ErrNotExist)
	}
	if len(c.Listeners) == 0 {
		c.ListenByDefault()
	}
	return portName(c.Listeners[0]), true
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
	user := c.stateChoice.user
	user.IsUnedited = a.isTableUnedited()
	if last, isRecorded := readStateUser(c.State); !isRecorded || last != user {
		text, _ := json.Marshal(user)
		if statefile.Write(c.State+userSuffix, append(text, '\n')) == nil {
			_ = os.Chmod(c.State+userSuffix, 0o644)
		}
	}
	if place, _ := a.table.ReadValue(placeValue); string(place) != fileIdentity(c.State) {
		_ = a.table.WriteValue(placeValue, []byte(fileIdentity(c.State)))
	}
}

// isTableUnedited reports whether every revision of the table is the load of a table file.
func (a *App) isTableUnedited() bool {
	revision := a.table.Revision()
	for _, r := range a.table.History(revision+1, 0) {
		if r.Revision == revision && strings.HasPrefix(r.From, fileOrigin) {
			revision--
		}
	}
	return revision == 0
}

// isStateACopy reports whether a default directory was made in another place.
func (a *App) isStateACopy() bool {
	place, err := a.table.ReadValue(placeValue)
	return a.config.stateChoice.byDefault != "" && err == nil && string(place) != fileIdentity(a.config.State)
}

// unusedTables warns of the edited tables beside a default directory that has no edits, since the operator
// may expect one of them.
func (a *App) unusedTables() (all []problem.Problem) {
	own := a.config.stateChoice.byDefault
	if own == "" || !a.isTableUnedited() {
		return nil
	}
	for _, dir := range stateDirectories(filepath.Dir(own)) {
		if last, _ := readStateUser(dir); dir == own || last.IsUnedited {
			continue
		}
		if stored, _ := storedFiles(dir); len(stored) == 0 {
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
