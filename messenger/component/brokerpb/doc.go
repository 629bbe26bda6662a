// Package brokerpb is the code that protoc generates of broker.proto, for programs that speak to a broker by grpc-go themselves. The values of its maps are
// JSON text (dialect D4) or an encoded google.protobuf.Value (D3).
//
// Read first: BrokerClient. The router reads and writes the same messages without it, in place; a test here holds the two together.
package brokerpb

//go:generate protoc -I ../../../internal/codec/kubefox/proto --go_out=paths=source_relative:. --go-grpc_out=paths=source_relative:. broker.proto
