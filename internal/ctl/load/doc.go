// Package load generates AMQP traffic and measures the peer that carries it: throughput, CPU per
// message, latency and losses. It uses the router's own engine, which can saturate a router where a
// client library cannot.
//
// Read Run in run.go first, then (*sender).pump and (*receiver).Transfer. The standard workloads
// and their yardsticks are listed in workloads.go.
package load
