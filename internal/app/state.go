package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/store/journal"
	"github.com/fingerpost/fingerpost/internal/cluster"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// StateOff is the value of state with which a router keeps its edits in memory.
const StateOff = "off"

// stateChoice says how Config.State got its value.
type stateChoice struct {
	isOff     bool
	byDefault string    // the directory, if no key or flag names one; it is set even if it cannot be made
	user      stateUser // who uses that directory
	unmade    string    // the directory, default or named, that the router goes without
}

// SetState sets the state directory, or StateOff.
func (c *Config) SetState(value string) {
	c.stateChoice = stateChoice{isOff: value == StateOff}
	c.State = value
	if c.stateChoice.isOff {
		c.State = ""
	}
}

// isKnownByNodeID reports whether other routers know this one by its node id, rather than by its name or
// address. A default directory is not enough for that, since it may end with its container.
func (c *Config) isKnownByNodeID() bool {
	return c.inCluster() || (c.State != "" && c.stateChoice.byDefault == "")
}

// lastingName returns what identifies the router across restarts, or "" if nothing does.
func (c *Config) lastingName(nodeID string) string {
	if c.isKnownByNodeID() || (c.State != "" && c.Name == "") {
		return nodeID
	}
	return c.Name
}

// openTable opens the table in the state directory, or an empty table if there is no such
// directory. It returns the node's id.
func (a *App) openTable() (id string, err error) {
	if err := a.openState(); err != nil {
		return "", err
	}
	if a.config.State == "" {
		a.table = routetable.New()
		return dataplane.NewID(), nil
	}
	if id, err = a.nodeID(); err != nil {
		a.table.Close()
		return "", err
	}
	a.markDefaultState()
	s := a.table.Snapshot()
	a.log.Info("table persistence enabled", "directory", a.config.State, "rows", s.Len(), "revision", s.Revision())
	return id, nil
}

// openState opens the state directory, if there is one. A router goes without a default directory that
// cannot be made. It does not go without one that exists, because that may hold edits.
func (a *App) openState() (err error) {
	c := &a.config
	if c.State == "" {
		return nil
	}
	if c.stateChoice.byDefault != "" {
		makeStateRoot(filepath.Dir(c.State))
	}
	if !c.inCluster() {
		err = cluster.Leave(c.State, a.log)
	}
	if err == nil {
		a.table, err = routetable.Open(c.State, a.log)
	}
	if err == nil || c.stateChoice.byDefault == "" {
		return err
	}
	if errors.Is(err, routetable.ErrInUse) {
		if c.stateChoice.user.File != "" {
			return fmt.Errorf("the port is in use by another router, or this configuration file is: stop that router, or give this one --state DIR (%w)", err)
		}
		return fmt.Errorf("the port is in use by another router: stop that, or choose another port or --state DIR (%w)", err)
	}
	if _, missing := os.Stat(c.State); missing == nil || c.inCluster() {
		return fmt.Errorf("%w; --state DIR names another directory", err)
	}
	a.goWithoutState(err)
	return nil
}

// goWithoutState makes the router refuse edits, because its state directory cannot be made.
func (a *App) goWithoutState(err error) {
	c := &a.config
	if cause, ok := errors.AsType[syscall.Errno](err); ok {
		err = cause // The other texts repeat the path.
	}
	a.unstored = &problem.Problem{
		Severity: problem.SeverityWarning, Type: problem.TypeDisk, Name: "state", State: "missing",
		Reason: fmt.Sprintf("edits are refused, because the state directory %s cannot be made", c.State),
		Error:  err.Error(),
		Advice: "start the router with --state DIR, or with --state off to keep edits only until it stops",
	}
	if isDiskFull(err) {
		a.unstored.Advice = "free some space on its disk and restart the router, or start it with --state DIR"
	}
	a.log.Warn(a.unstored.Reason, "error", a.unstored.Error, "do", a.unstored.Advice)
	c.stateChoice.unmade = c.State
	c.State = ""
}

// storedFiles lists the files of a state directory, except those that a router makes at its start.
func storedFiles(dir string) (names []string, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil && !journal.IsBlank(info) {
			names = append(names, filepath.Join(dir, name))
		}
		return err
	})
	return names, err
}

// hasStoredNothing reports whether the router would lose nothing if it went without its state directory.
// A member needs the directory itself.
func (c *Config) hasStoredNothing() bool {
	if c.State == "" || c.inCluster() {
		return false
	}
	stored, err := storedFiles(c.State)
	return len(stored) == 0 && err == nil
}

// discardFailedStart removes what a start has stored in a directory that held nothing. It would look
// like edits at the next start.
func discardFailedStart(dir string) {
	stored, _ := storedFiles(dir)
	for _, name := range stored {
		_ = os.Remove(name)
	}
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// rewriteLostState stores the tables again if somebody has deleted the state directory.
func (a *App) rewriteLostState() error {
	if a.config.State == "" {
		return nil
	}
	if a.config.stateChoice.byDefault != "" {
		makeStateRoot(filepath.Dir(a.config.State))
	}
	if err := a.table.RewriteIfLost(); err != nil {
		return err
	}
	a.markDefaultState()
	var ofMesh, ofCluster error
	if a.grants != nil {
		_ = os.Mkdir(filepath.Join(a.config.State, "mesh"), 0o700) // The next line reports a failure.
		ofMesh = a.grants.RewriteIfLost()
	}
	if a.member != nil {
		ofCluster = a.member.Table().RewriteIfLost()
	}
	return errors.Join(ofMesh, ofCluster)
}

// editRefusal returns the answer to an operator's edits, or nil if the router takes them.
func (a *App) editRefusal() error {
	if a.unstored == nil {
		return nil
	}
	return admin.Refuse(admin.StatusConflict, "%s", a.unstored.Text())
}

// nodeID returns the id stored in the state directory. It creates one for a new directory, and for a copy
// of a default one, since two routers with one id cannot reach each other. A member must keep its id.
func (a *App) nodeID() (string, error) {
	text, err := a.table.ReadValue(admin.NodeValue)
	isCopy := err == nil && !a.config.inCluster() && a.isStateACopy()
	if isCopy {
		a.log.Info("the state directory is a copy, so the router gets a new node id", "directory", a.config.State)
	}
	if isCopy || errors.Is(err, fs.ErrNotExist) {
		id := dataplane.NewID()
		return id, a.table.WriteValue(admin.NodeValue, []byte(id+"\n"))
	}
	if err != nil {
		return "", err
	}
	id, err := admin.ParseNodeID(text)
	if err != nil {
		return "", fmt.Errorf("the state directory's value %q: %w", admin.NodeValue, err)
	}
	return id, nil
}
