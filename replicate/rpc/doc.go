// Package rpc implements the protocol between gateways, provider nodes and operators. It is gRPC
// over mutual TLS, defined in provider.proto and the other .proto files. The package adds bulk
// messages that are sent without copying (bulk.go), errors that keep their identity across the wire
// (errors.go), a client that finds the leader (client.go), and the server options (server.go).
//
// All clients of a daemon share one Line (line.go). It has a few connections to each node (lane.go),
// admits requests to them by weight (admission.go) and under the limit (limit.go), ends those that
// make no progress (liveness.go), and looks for another leader if a node is silent (probe.go).
package rpc

//go:generate protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative inventory.proto provider.proto points.proto clones.proto cluster.proto lending.proto signatures.proto rights.proto plans.proto witness.proto journal.proto queries.proto blocks.proto
