// Package pointdev presents a volume at a recovery point as a read-only block device that reads
// from the provider cluster.
package pointdev
