// Package dial opens every connection to a provider node: for replication, Raft, joining and
// certificate renewal.
//
// A host name is resolved at each connection. If HTTPS_PROXY is set and NO_PROXY does not exempt
// the address, the connection is a tunnel through that web proxy (RFC 9110, section 9.3.6), which
// resolves the name. Loopback addresses are never proxied. An error names the proxy if one was
// used.
//
// Each connection adapts to its path, without a setting or a capability. It keeps the kernel's queue
// short (socket.go), uses BBR if packets are lost at random or the path has a deep queue
// (congestion.go), uses small segments if large ones are dropped (segments.go), and continues soon
// after an outage (stall.go). Accepted and Direct do the same for a node's end of a connection, and
// for the connections to a bucket.
package dial
