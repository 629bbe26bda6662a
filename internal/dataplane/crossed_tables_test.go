package dataplane_test

// jobAddress is the address to which the crossed test sends.
const jobAddress = "orders.eu"

var sixJobs = []int{0, 1, 2, 3, 4, 5}

// crossedTable is a table, and what it does. In its routes, @a stands for the way to the pool a,
// which depends on the pool's place: see scene.wayTo.
type crossedTable struct {
	name   string
	routes []string
	jobs   map[string][]int // what each pool does if there is no trouble

	standby  string // the pool that takes the jobs of a while a is away; empty if they wait
	broker   string // the pool that is a broker's queue, and not an attached receiver
	isSplit  bool   // a and b share the jobs
	isDirect bool   // the workers of a attach to jobAddress itself
	isCopied bool   // jobAddress keeps a route while these workers are away
}

var (
	evenJobs = []int{0, 2, 4}
	oddJobs  = []int{1, 3, 5}
)

const (
	inOrder = " ; pick=first"
	inTurn  = " ; pick=any ; balance=round-robin"
)

var crossedTables = []*crossedTable{
	{
		name:     "one",
		routes:   []string{"orders.eu --> @a"},
		jobs:     map[string][]int{"a": sixJobs},
		isDirect: true,
	},
	{
		name:   "one-beside-audit",
		routes: []string{"orders.eu --> @a", "orders.eu --> @audit"},
		jobs:   map[string][]int{"a": sixJobs, "audit": sixJobs},
	},
	{
		name:   "one-before-audit",
		routes: []string{"orders.eu --> route:v1", "v1 --> @a", "v1 --> @audit"},
		jobs:   map[string][]int{"a": sixJobs, "audit": sixJobs},
	},
	{
		name:   "fanout",
		routes: []string{"orders.eu --> @a", "orders.eu --> @b"},
		jobs:   map[string][]int{"a": sixJobs, "b": sixJobs},
	},
	{
		name:   "fanout-beside-audit",
		routes: []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a", "main --> @b"},
		jobs:   map[string][]int{"a": sixJobs, "b": sixJobs, "audit": sixJobs},
	},
	{
		name:   "fanout-before-audit",
		routes: sidesWithAudit(""),
		jobs:   map[string][]int{"a": sixJobs, "b": sixJobs, "audit": sixJobs},
	},
	{
		name:    "failover",
		routes:  []string{"orders.eu --> @a" + inOrder, "orders.eu --> @b" + inOrder},
		jobs:    map[string][]int{"a": sixJobs, "b": nil},
		standby: "b",
	},
	{
		name:    "failover-beside-audit",
		routes:  []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a" + inOrder, "main --> @b" + inOrder},
		jobs:    map[string][]int{"a": sixJobs, "b": nil, "audit": sixJobs},
		standby: "b",
	},
	{
		name:   "failover-before-audit", // The audit keeps the first side up.
		routes: sidesWithAudit(inOrder),
		jobs:   map[string][]int{"a": sixJobs, "b": nil, "audit": sixJobs},
	},
	{
		name:    "failover-to-audit",
		routes:  []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a" + inOrder, "main --> @audit" + inOrder},
		jobs:    map[string][]int{"a": sixJobs, "audit": sixJobs},
		standby: "audit",
	},
	{
		name:    "failover-to-audit-at-broker",
		routes:  []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a" + inOrder, "main --> @audit" + inOrder},
		jobs:    map[string][]int{"a": sixJobs, "audit": sixJobs},
		standby: "audit",
		broker:  "audit",
	},
	{
		name: "failover-to-audit-by-name",
		routes: []string{
			"orders.eu --> route:main", "orders.eu --> route:archive", "archive --> @audit",
			"main --> @a" + inOrder, "main --> route:archive" + inOrder,
		},
		jobs:    map[string][]int{"a": sixJobs, "audit": sixJobs},
		standby: "audit",
	},
	{
		name:    "split",
		routes:  []string{"orders.eu --> @a" + inTurn, "orders.eu --> @b" + inTurn},
		jobs:    map[string][]int{"a": evenJobs, "b": oddJobs},
		standby: "b",
		isSplit: true,
	},
	{
		name:    "split-beside-audit",
		routes:  []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a" + inTurn, "main --> @b" + inTurn},
		jobs:    map[string][]int{"a": evenJobs, "b": oddJobs, "audit": sixJobs},
		standby: "b",
		isSplit: true,
	},
	{
		name:    "split-with-broker-beside-audit",
		routes:  []string{"orders.eu --> route:main", "orders.eu --> @audit", "main --> @a" + inTurn, "main --> @b" + inTurn},
		jobs:    map[string][]int{"a": evenJobs, "b": oddJobs, "audit": sixJobs},
		standby: "b",
		broker:  "b",
		isSplit: true,
	},
	{
		name:    "split-before-audit",
		routes:  sidesWithAudit(inTurn),
		jobs:    map[string][]int{"a": evenJobs, "b": oddJobs, "audit": sixJobs},
		isSplit: true,
	},
	{
		name:   "wildcard",
		routes: []string{"orders.* --> route:pool.$1", "pool.eu --> @a"},
		jobs:   map[string][]int{"a": sixJobs},
	},
	{
		name:   "selector",
		routes: []string{`orders.eu --> @a ; selector="n <> 1 AND n <> 3"`, `orders.eu --> @b ; selector="n = 1 OR n = 3"`},
		jobs:   map[string][]int{"a": {0, 2, 4, 5}, "b": {1, 3}},
	},
	{
		name:     "selector-into-own-pattern",
		routes:   []string{`orders.* --> route:orders.eu ; selector="n > 100"`, "orders.eu --> @a"},
		jobs:     map[string][]int{"a": sixJobs},
		isDirect: true,
	},
	{
		name:     "workers-beside-copying-route",
		routes:   []string{"orders.eu --> @a", "orders.eu --> @audit"},
		jobs:     map[string][]int{"a": sixJobs, "audit": sixJobs},
		isDirect: true,
		isCopied: true,
	},
}

// sidesWithAudit returns a group of two names, each of which leads to a pool and to the audit.
func sidesWithAudit(columns string) []string {
	return []string{
		"orders.eu --> route:v1" + columns, "orders.eu --> route:v2" + columns,
		"v1 --> @a", "v1 --> @audit", "v2 --> @b", "v2 --> @audit",
	}
}
