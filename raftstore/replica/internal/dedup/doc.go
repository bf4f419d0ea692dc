// Package dedup finds blocks that a node already stores, so that a gateway can refer to them
// instead of sending them.
package dedup
