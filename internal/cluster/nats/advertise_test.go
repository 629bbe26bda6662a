package nats

import "testing"

func TestAServerAdvertisesItsOwnRoute(t *testing.T) {
	routes := []string{"nats://a.example:6223", "nats://a.example:6222", "nats://b.example:6222"}
	for host, want := range map[string]string{"A.example": "a.example:6222", "c.example": "", "": ""} {
		o := Options{URL: "embedded", Cluster: Cluster{Listen: "0.0.0.0:6222", Routes: routes, Host: host}}
		so, err := o.server()
		if err != nil || so.Cluster.Advertise != want {
			t.Errorf("%q: got %+v, %v; want %q", host, so.Cluster.Advertise, err, want)
		}
	}
}
