package sim

import "fmt"

// calls writes a scenario of requests and replies. Its waits outlast the nodes' delivery timeout. With a
// small queue, a caller that does not read reaches its limit.
func (g *generator) calls() {
	shape := oneOf(g, "", "chain", "cluster")
	g.add("calls", shape, g.maybe("credit", "2", "16"), g.maybe("queue", "1", "2"), oneOf(g, "", "second"), oneOf(g, "", "relinks", "broker"))
	callers := []string{"c1", "c2", "c3"}[:1+g.IntN(3)]
	for _, name := range callers {
		g.add("caller", name, oneOf(g, "", "temporary"), oneOf(g, "", "unsettled"))
	}
	for range 4 + g.IntN(9) {
		switch name, action := oneOf(g, callers...), g.IntN(10); {
		case action == 0:
			g.add("kill", name)
		case action == 1 && shape != "" && g.has("cuts"):
			g.add("cut n1 with="+map[string]string{"chain": "n2", "cluster": "n3"}[shape], g.maybe("after", "100", "5000"))
		case action < 4:
			g.add("read", name, oneOf(g, "", "abandons"))
		case action == 4:
			g.add("call", name, "size="+oneOf(g, "100000", "1200000", "5000000"))
		default:
			g.add("call", name, fmt.Sprint("n=", 1+g.IntN(5)))
		}
		if g.IntN(4) > 0 { // Otherwise the next step races with this one.
			g.add("wait", oneOf(g, "1ms", "300ms", "7s", "40s"))
		}
	}
}
