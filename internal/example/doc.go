// Package example is the small system that `router --example` runs around the router: hops that
// receive, a table that leads to them, and senders. It knows the router only by its URL, as any
// application does. Read [StartHops] first, then [Hops.StartWorkers] and [StartSenders].
package example
