// Package lend is the conversation in which a gateway learns what content a provider stores already, and sends a pack
// without it. docs/format-lending.md specifies it; service Lending of replicate/rpc carries it.
//
// A gateway asks by leaves (hashes of 64 bits), which only find: what counts is a proof over the content itself, keyed by
// the cluster and by a challenge of the node, and the SHA-256 by which the pack is named. So whoever does not have the
// content can not borrow it, whatever hash he guesses, and content that has changed meanwhile is noticed. The provider
// puts the pack together before it acknowledges it: a pack that borrowed is stored like any other.
package lend
