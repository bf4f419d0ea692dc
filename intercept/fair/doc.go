// Package fair divides what the groups of one gateway share, by weight: the bytes that their logs may take (Space), and the time of
// the disk below them (Disk). What one group does not use is everybody's.
//
// It only keeps the accounts. It touches no file and has no goroutine; the groups ask it, and do what it says.
package fair
