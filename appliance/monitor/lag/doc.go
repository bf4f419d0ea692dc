// Package lag explains why a group's replication is behind. Explain is a pure function of the
// measurements (Facts), so every explanation can be tested. Package replicate/stages takes the
// measurements.
//
// A group is not behind if sealing and transferring one epoch account for its lag. The bottleneck
// is then the hosts ("source"), which is the healthy state. For a group that is behind, the
// bottleneck is the stage that took the most time in the last minute, excluding time spent waiting
// for hosts. The time of an unfinished transfer is assigned to a stage according to whether the
// provider responds and whether the kernel still has bytes queued for the link.
package lag
