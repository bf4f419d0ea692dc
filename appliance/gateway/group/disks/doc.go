// Package disks manages the standby disks of one open group, from the gateway's side.
//
// A Manager adds and lists the disks, and keeps the Policy that says which volumes must have one.
// An Adder adds the disks of the configuration in the background. The disks themselves are at the
// provider nodes; see raftstore/disk.
package disks
