// Package export writes the content of a recovery point to a file or a pipe. While it writes, it computes the state
// hash, and at the end compares it with the hash in the point's commit. It reads from a Source, which the commands
// implement with calls to the daemon.
package export
