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
