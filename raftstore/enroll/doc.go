// Package enroll lets a machine without a certificate join a cluster by presenting a single-use
// token.
//
// A token contains the members' addresses, the SHA-256 fingerprint of the cluster's certificate
// authority, and a 192-bit secret. The new machine connects to a member over TLS with a dedicated
// protocol (ALPN "weir-join/1") and no client certificate. It continues only if the member has a
// node certificate that chains to the authority with that fingerprint. It then sends the secret and
// its newly generated public key, and receives its certificate. The private key never leaves the
// machine.
//
// The cluster stores the SHA-256 of the secret in Raft, together with the name and public key that
// used it. The same machine may repeat the request if the response was lost, but no other machine
// can use the token.
//
// docs/dev/formats/token.md specifies the token and the two messages.
package enroll
