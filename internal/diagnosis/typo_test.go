package diagnosis

import "testing"

func TestNamesThatAreNearlyAlike(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"oders", "orders", true}, {"Orders", "orders", true}, {"ordres", "orders", true}, {"orderss", "orders", true},
		{"ordars", "orders", true}, {"eu.orders", "eu/orders", true}, {"Größe", "große", true}, {"AB", "ab", true},
		{"odrs", "orders", false}, {"shop-17", "shop-18", false}, {"jobs", "jobs2", false}, {"in", "on", false},
		{"eu.orders", "us.orders", false}, {"payments", "orders", false},
	} {
		if isNearlyAlike(c.a, c.b) != c.want || isNearlyAlike(c.b, c.a) != c.want {
			t.Errorf("%q and %q: want %v", c.a, c.b, c.want)
		}
	}
}
