package main

import (
	"log/slog"

	"github.com/coreos/go-systemd/v22/daemon"
)

// supervisor reports the router's state to the service manager that listens at $NOTIFY_SOCKET, as
// sd_notify(3) describes. Without that variable it does nothing.
type supervisor struct{ log *slog.Logger }

// ready ends the start, or a reload. "systemctl status" shows the status.
func (s supervisor) ready(status string) { s.notify(daemon.SdNotifyReady + "\nSTATUS=" + status) }

// reloading includes the time, by which the manager matches the reload to its own signal.
func (s supervisor) reloading() {
	s.notify(daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec() + "STATUS=reloading")
}

func (s supervisor) stopping() {
	s.notify(daemon.SdNotifyStopping + "\nSTATUS=waiting for messages in flight")
}

func (s supervisor) notify(state string) {
	if _, err := daemon.SdNotify(false, state+"\n"); err != nil {
		s.log.Warn("failed to notify the service manager at NOTIFY_SOCKET", "error", err)
	}
}
