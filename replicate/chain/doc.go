// Package chain is what gateway and provider both know of a group's history: a chain of commits, each of which names the point that
// it builds on, and the marks that say who may continue the chain. It does no I/O, and links neither side's storage.
package chain
