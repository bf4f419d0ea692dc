// Package blocksample estimates how much data several disks share, from a small sample of the hashes
// of their blocks. A block is selected by its hash, so all samples select the same blocks.
package blocksample
