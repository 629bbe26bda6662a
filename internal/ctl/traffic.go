package ctl

import (
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// shareCell returns a failed share in percent. Only a share of 0 is shown as 0%.
func shareCell(share float64) string {
	if share > 0 && share < 0.01 {
		return "<1%"
	}
	return fmt.Sprintf("%.0f%%", 100*share)
}

// timeCell returns a hop's time to an outcome, or "" if it is not known.
func timeCell(millis float64) string {
	switch {
	case millis == 0:
		return ""
	case millis < 10:
		return fmt.Sprintf("%.2gms", millis)
	}
	return fmt.Sprintf("%.0fms", millis)
}

// roleCell tells a route that an operator has taken down from one that has failed.
func roleCell(role, downReason string) string {
	if downReason == pick.DownDrained {
		return downReason
	}
	return role
}

// drawTrouble prints why a route is down, and its last failure.
func drawTrouble(p *printer, pattern, address, downReason, lastError string, at time.Time) {
	route := cell(patternCell(pattern)) + " --> " + cell(address)
	if downReason != "" {
		p.line("down: " + route + ": " + cell(pick.DownText(downReason)))
	}
	if lastError != "" {
		p.line(fmt.Sprintf("last failure: %s: %s (%s)", route, cell(lastError), admin.TimeText(at)))
	}
}

// failuresCell lists the outcomes other than accepted that have occurred, as in "rejected=3,modified=1".
func failuresCell(o admin.Outcomes) string {
	var parts []string
	for i, n := range [...]uint64{o.Rejected, o.Released, o.Modified} {
		if n > 0 {
			parts = append(parts, fmt.Sprint([...]string{"rejected", "released", "modified"}[i], "=", n))
		}
	}
	if parts == nil {
		return "0"
	}
	return strings.Join(parts, ",")
}
