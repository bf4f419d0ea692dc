// Package fair divides two resources among the groups of a gateway in proportion to their weights:
// the disk space for their write logs (Space) and the I/O time of the disk (Disk). Capacity that
// one group does not use is available to the others.
//
// The package only does the accounting. It touches no files and starts no goroutines. Each group
// queries it and enforces the result itself.
package fair
