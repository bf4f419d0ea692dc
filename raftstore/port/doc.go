// Package port handles a node's network connections, both incoming and outgoing. A node has a
// single TCP port, which uses TLS with client certificates. The protocol negotiated in the
// handshake (ALPN) separates Raft ("weir-raft/1"), RPC ("h2"), joining by token, and certificate
// renewal. A peer's identity is a URI in its certificate: weir://CLUSTER/node/NAME, /gateway/NAME
// or /operator/NAME.
//
// This package only authenticates callers (see Identity and Caller). Packages rights and members
// authorize them.
package port
