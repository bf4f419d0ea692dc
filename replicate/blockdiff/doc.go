// Package blockdiff has the helpers for lists of block hashes (leaves): their sources, and the runs
// in which two lists differ. Package blocksync compares leaves across the link.
package blockdiff
