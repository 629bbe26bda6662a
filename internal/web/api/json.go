package api

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// toJSON converts the routes and times in the body of a management response to the forms that
// routectl prints. It modifies the maps and lists of v in place.
func toJSON(v any) any {
	switch v := v.(type) {
	case wire.Timestamp:
		return time.UnixMilli(int64(v)).UTC().Format(time.RFC3339Nano)
	case []any:
		for i := range v {
			v[i] = toJSON(v[i])
		}
	case map[string]any:
		if route := admin.RouteOf(v); route != nil {
			return route
		}
		for name := range v {
			v[name] = toJSON(v[name])
		}
	}
	return v
}

// fromJSON converts the numbers in a decoded value to int64 or float64. It modifies the maps and
// lists of v in place.
func fromJSON(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64() // A number that is out of range is infinite.
		return f
	case []any:
		for i := range v {
			v[i] = fromJSON(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = fromJSON(v[name])
		}
	}
	return v
}

// listedRoute is a route in the form of routectl list -o json: its columns, then its counters.
type listedRoute admin.CountedRoute

// counterNames returns the members of a listedRoute that are not columns.
func counterNames() []string {
	counters := []string{"matched", "copied", "delivered", "released", "dropped", "lastUsed", "receiveRate", admin.ClusterAttribute}
	return slices.Concat(counters, admin.TrafficAttributes(), admin.StandingAttributes())
}

func (r listedRoute) MarshalJSON() ([]byte, error) {
	columns, err := r.Route.MarshalJSON()
	if err != nil {
		return nil, err
	}
	n := r.Counters
	counters, err := json.Marshal(struct {
		Matched   uint64    `json:"matched"`
		Copied    uint64    `json:"copied"`
		Delivered uint64    `json:"delivered"`
		Released  uint64    `json:"released"`
		Dropped   uint64    `json:"dropped"`
		LastUsed  time.Time `json:"lastUsed,omitzero"`
		admin.Traffic
		admin.Standing
		Cluster *admin.ClusterFigures `json:"cluster,omitempty"`
	}{n.Matched, n.Copied, n.Delivered, n.Released, n.Dropped, n.LastUsed.UTC(), r.Traffic, r.Standing, r.Cluster})
	if err != nil {
		return nil, err
	}
	return slices.Concat(columns[:len(columns)-1], []byte(","), counters[1:]), nil
}
