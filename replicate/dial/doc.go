// Package dial opens every connection to a provider node: for replication, Raft, joining and
// certificate renewal.
//
// A host name is resolved at each connection. If HTTPS_PROXY is set and NO_PROXY does not exempt
// the address, the connection is a tunnel through that web proxy (RFC 9110, section 9.3.6), which
// resolves the name. Loopback addresses are never proxied. An error names the proxy if one was
// used.
package dial
