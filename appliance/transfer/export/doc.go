// Package export writes the content of a recovery point to a file or a pipe. While it writes, it
// computes the state hash, and at the end compares it with the hash in the point's commit. Run
// reads from any Source. Point and Moment read through the admin API.
package export
