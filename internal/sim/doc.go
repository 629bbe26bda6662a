// Package sim searches for lost messages. It runs real nodes on a simulated clock and an in-memory
// network, among scripted clients and brokers, injects faults, and checks what those peers saw against
// the promises of the manual. ARCHITECTURE.md says how to read a failure and how to add a feature.
//
// Read [Run] in world.go first.
//
//	scenario.go, steps.go     a scenario, its text form and its verbs
//	generate.go, shrink.go    a seed becomes a scenario, and a failing one becomes small
//	world.go, network.go      the clock and the connections
//	node.go                   a router and its operator
//	cluster.go, generatecluster.go    members, their faults, and their scenarios
//	conn.go, sender.go, consumer.go, receiver.go, broker.go    the scripted peers
//	history.go                what they saw
//	model.go                  where the tables lead; it shares no code with the router
//	gaps.go                   what a member may not know of another's receivers
//	check.go, recovery.go     the promises
//	optional.go               the promise of optional routes, which compares two runs, and its scenarios
//
// The scenarios of link routes share the clock, the network and the nodes, and have the rest to themselves:
//
//	linkworld.go, generatelinks.go    their verbs, history and seeds
//	linkbroker.go, linkclient.go, linklistener.go    peers that see frames and transactions
//	linktable.go, linkcheck.go        where the tables lead a link, and the promises
//
// A seed fixes the scenario, but not the interleaving of the nodes' goroutines.
package sim
