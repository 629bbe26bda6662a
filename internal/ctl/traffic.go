package ctl

import (
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// readTraffic sets the field of t that corresponds to an attribute of a route.
func readTraffic(t *admin.Traffic, name string, v any) {
	switch name {
	case "outcomes":
		t.Outcomes = readOutcomes(v)
	case "rate":
		t.Rate, _ = v.(float64)
	case "failureRate":
		t.FailureRate, _ = v.(float64)
	case "failing":
		t.Failing, _ = v.(bool)
	case "lastError":
		t.LastError, _ = v.(string)
	case "lastErrorAt":
		t.LastErrorAt, _ = time.Parse(time.RFC3339, fmt.Sprint(v))
	}
}

// readStanding sets the field of s that corresponds to an attribute of a route, if there is one.
func readStanding(s *admin.Standing, name string, v any) {
	switch name {
	case "role":
		s.Role, _ = v.(string)
	case "share":
		s.Share, _ = v.(float64)
	case "downReason":
		s.DownReason, _ = v.(string)
	case "failedShare":
		s.FailedShare, _ = v.(float64)
	case "outlier":
		s.Outlier, _ = v.(bool)
	case "outcomeMillis":
		s.OutcomeMillis, _ = v.(float64)
	}
}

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

// drawTrouble prints why a route is down, and its last failure.
func drawTrouble(p *printer, pattern, address string, s admin.Standing, lastError string, at time.Time) {
	route := cell(patternCell(pattern)) + " --> " + cell(address)
	if s.DownReason != "" {
		p.line("down: " + route + ": " + cell(s.DownReason))
	}
	if lastError != "" {
		p.line(fmt.Sprintf("last failure: %s: %s (%s)", route, cell(lastError), at.UTC().Format("2006-01-02 15:04:05Z")))
	}
}

// readOutcomes reads the attribute outcomes of a route or a hop.
func readOutcomes(v any) admin.Outcomes {
	m, _ := v.(map[string]any)
	count := func(name string) uint64 { return uint64(wholeOr(m[name], 0)) }
	return admin.Outcomes{
		Accepted: count("accepted"),
		Rejected: count("rejected"),
		Released: count("released"),
		Modified: count("modified"),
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
