package app

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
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
	byDefault string // the directory, if no key or flag names one; it is set even if it cannot be made
}

// SetState sets the state directory, or StateOff.
func (c *Config) SetState(value string) {
	c.stateChoice = stateChoice{isOff: value == StateOff}
	c.State = value
	if c.stateChoice.isOff {
		c.State = ""
	}
}

// KeepStateByDefault gives a router that is told nothing of its state a directory under parent. The first
// listener names it, since two routers of one machine differ in that. With port 0 a router is not the
// same after a restart, and gets none.
func (c *Config) KeepStateByDefault(parent string) {
	if c.State != "" || c.stateChoice.isOff || len(c.Listeners) == 0 {
		return
	}
	address, _ := listenAddress(c.Listeners[0].URL) // validate reports a bad one.
	host, port, _ := net.SplitHostPort(strings.ToLower(address))
	name := strings.TrimLeft(port, "0")
	if name == "" {
		return
	}
	if !slices.Contains([]string{"", "0.0.0.0", "::", "127.0.0.1", "::1", "localhost"}, host) {
		name += "-" + strings.ReplaceAll(host, ":", "_") // Windows allows no colon.
	}
	c.State = filepath.Join(parent, "fingerpost-state", name)
	c.stateChoice.byDefault = c.State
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
	if id, err = nodeID(a.table); err != nil {
		a.table.Close()
		return "", err
	}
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
		// Another user's router must see whether its directory exists. Open reports any failure.
		_ = os.Mkdir(filepath.Dir(c.State), 0o755)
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
		return fmt.Errorf("the port is in use by another router: stop that, or choose another port or --state DIR (%w)", err)
	}
	if _, missing := os.Stat(c.State); missing == nil || c.inCluster() {
		return fmt.Errorf("%w; --state DIR names another directory", err)
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // The other texts repeat the path.
	}
	a.unstored = &problem.Problem{
		Severity: problem.SeverityWarning, Type: problem.TypeDisk, Name: "state", State: "missing",
		Reason: fmt.Sprintf("edits are refused, because the state directory %s cannot be made", c.State),
		Error:  err.Error(),
		Advice: "start the router with --state DIR, or with --state off to keep edits only until it stops",
	}
	a.log.Warn(a.unstored.Reason, "error", a.unstored.Error, "do", a.unstored.Advice)
	c.State = ""
	return nil
}

// editRefusal returns the answer to an operator's edits, or nil if the router takes them.
func (a *App) editRefusal() error {
	if a.unstored == nil {
		return nil
	}
	return admin.Refuse(admin.StatusConflict, "%s", a.unstored.Text())
}

// nodeID returns the id stored in the state directory, and creates one for a new directory.
func nodeID(t *routetable.Table) (string, error) {
	text, err := t.ReadValue(admin.NodeValue)
	if errors.Is(err, fs.ErrNotExist) {
		id := dataplane.NewID()
		return id, t.WriteValue(admin.NodeValue, []byte(id+"\n"))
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
