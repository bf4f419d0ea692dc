// Package link connects the two members of a pair over mutually authenticated TLS 1.3.
//
// Each member has its own key, and knows its partner by the hash of the partner's public key. No
// certificate authority and no clock are involved, so an expired gateway certificate does not break
// the mirror. A new member has no such entry yet. It proves that it knows the secret of a join
// token, and the primary proves the same. Both proofs are bound to the TLS session, so the secret
// is never sent.
//
// A Link is one control connection, which carries JSON messages, and several data connections,
// which carry the mirror's own protocol. docs/dev/formats/pair.md specifies the messages.
//
// # The link has its own keys
//
// Both gateways share one certificate at the provider, so it cannot tell them apart, and its expiry
// must not stop the mirror. Each gateway therefore has its own key, which the other one learns when
// it joins. Joining proves a shared secret in both directions, instead of pinning the primary's key
// in the token, so that two seeds can be written before either machine exists.
package link
