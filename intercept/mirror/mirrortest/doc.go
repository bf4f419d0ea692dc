// Package mirrortest connects a mirror.FS to a secondary in the same process. With it, the tests of
// other packages run on a pair of simulated disks, and recover from the secondary's.
package mirrortest
