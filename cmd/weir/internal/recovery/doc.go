// Package recovery implements the commands that move machines to another site and back: weir
// migrate and weir failover.
package recovery
