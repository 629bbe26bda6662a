package events

import (
	"os"
	"os/exec"
	"strings"
)

// startAgain runs the command that restarts a component. The component resumes either with
// from_time "restart", or from the time in EDRI_FROM_TIME.
func (r *Router) startAgain(c *conn, from int64) {
	argv := r.options.Restart[c.name]
	if len(argv) == 0 {
		c.log.Error("cannot restart a component: no command is configured")
		r.unstartable(c)
		return
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "EDRI_COMPONENT="+c.name, "EDRI_FROM_TIME="+strings.Trim(string(appendTime(nil, from)), `"`))
	if err := cmd.Start(); err != nil {
		c.log.Error("failed to restart a component", "command", argv[0], "error", err)
		r.unstartable(c)
		return
	}
	c.log.Info("component restarted", "command", argv[0], "pid", cmd.Process.Pid)
	go cmd.Wait() // only reaps the process; the component may outlive the router
}

func (r *Router) unstartable(c *conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.record.conn == nil {
		c.record.unstartable = true
	}
}
