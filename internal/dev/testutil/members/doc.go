// Package members makes nodes the members of a cluster whose adapters are linked, without NATS.
// Read [Cluster.Add] first.
package members
