package join

import (
	"encoding/json"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// StoredValue names the value in a hub's state directory that lists its sites from an orderly stop until
// the next start. It is empty at any other time.
const StoredValue = "site-subscriptions"

const storedVersion = 1

// Identity says which process of which router a site is.
type Identity struct {
	Name    string `json:"name"`
	NodeID  string `json:"node"`
	Process string `json:"process"`
	Login   string `json:"login,omitempty"`
}

// StoredSite is a site with the interests for which the hub has accepted no message without it.
type StoredSite struct {
	Identity
	Interests []interest.Interest `json:"interests"`
}

type stored struct {
	Version int          `json:"version"`
	Sites   []StoredSite `json:"sites"`
}

// EncodeSites returns the content of StoredValue.
func EncodeSites(sites []StoredSite) []byte {
	data, _ := json.Marshal(stored{storedVersion, sites}) // Marshal cannot fail for these types.
	return append(data, '\n')
}

// DecodeSites undoes EncodeSites, and checks that each interest can become a route.
func DecodeSites(data []byte) ([]StoredSite, error) {
	var record stored
	if err := json.Unmarshal(data, &record); err != nil {
		return nil, err
	}
	if record.Version != storedVersion {
		return nil, fmt.Errorf("it has the unknown version %d", record.Version)
	}
	for _, site := range record.Sites {
		for _, in := range site.Interests {
			err := routetable.ValidatePattern(in.Pattern)
			if err == nil && in.Selector != "" {
				_, err = predicate.CompileSelector(in.Selector)
			}
			if err != nil {
				return nil, fmt.Errorf("the site %q: %w", site.Name, err)
			}
		}
	}
	return record.Sites, nil
}
