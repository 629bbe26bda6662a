package main

import "github.com/fingerpost/fingerpost/internal/ctl/load"

func startSite(start func(...string) countedRouter, hub countedRouter) countedRouter {
	return start("--join", "amqp://"+hub.address, "--join-names", countedAddress)
}

func twoSites(_ settings, start func(...string) countedRouter) (from, to countedRouter) {
	hub := start()
	return startSite(start, hub), startSite(start, hub)
}

func oneSite(_ settings, start func(...string) countedRouter) (from, to countedRouter) {
	site := startSite(start, start())
	return site, site
}

// measureJoin counts the instructions for a message at sites that have joined a hub, and without the join.
func measureJoin(s settings) (figures []figure) {
	for _, row := range []struct {
		name, what, yardstick string
		joined, plain         layout
	}{
		{"sites", "From site to site, at all three routers", "three routers with routes", twoSites, chainOf(3)},
		{"site", "Within a site", "one router", oneSite, oneRouter},
	} {
		for _, mode := range []string{"pre-settled", "unsettled"} {
			c := countedCase{name: row.name + "-" + mode, options: load.Options{Size: 100, Address: countedAddress, Settled: mode == "pre-settled"}}
			if !s.counted.MatchString(c.name) {
				continue
			}
			count := func(l layout, label string) []float64 {
				c.layout = l
				return []float64{c.perMessage(s, s.router(), label)}
			}
			what := row.what + ", " + mode + ": instructions per message"
			figures = append(figures, compare(what, number, count(row.joined, "joined"), row.yardstick, count(row.plain, "plain")))
		}
	}
	return figures
}
