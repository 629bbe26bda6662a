//go:build heavy

package interop

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// startSiteWithTimeout starts a router with an empty table, whose only setting is its delivery timeout.
func startSiteWithTimeout(t *testing.T, name string, timeout time.Duration) *plainSite {
	t.Helper()
	s := newPlainSite(t)
	config := writeConfig(t, filepath.Join(s.dir, "router.yaml"), fmt.Sprintf("limits: {deliveryTimeout: %v}\n", timeout))
	s.router = startRouter(t, name, "", "--config", config)
	return s
}

// inboundCounts is an entry of routectl links.
type inboundCounts struct {
	Address, Class     string
	Messages, InFlight int
}

// inboundLink returns the counts of the only sender to an address, or zeros if none is attached.
func (s *plainSite) inboundLink(address string) inboundCounts {
	s.t.Helper()
	var links []inboundCounts
	s.ctlJSON(s.t, &links, "links")
	for _, l := range links {
		if l.Address == address && l.Class != "receiver" {
			return l
		}
	}
	return inboundCounts{}
}
