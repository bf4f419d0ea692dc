// Package port is how a node is reached, and reaches others. On its one TCP port TLS with client certificates is spoken to everybody;
// the protocol that the handshake agrees on (ALPN) tells Raft ("weir-raft/1") from RPC ("h2"), newcomers and renewals. Who a peer is
// stands in its certificate as a URI: weir://CLUSTER/node/NAME, /gateway/NAME or /operator/NAME.
//
// The package says who calls (Identity, Caller). Whether that one may is for packages rights and members.
package port
