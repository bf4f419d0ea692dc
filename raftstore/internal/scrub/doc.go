// Package scrub runs scheduled and requested checks of a node's stored content, and repairs damage
// with content from the gateway.
package scrub
