// Package system tests the whole product. It drives the real binary with independent clients,
// kernels and file systems, kills it at random moments, and gives it bad input and damaged files.
// `make system` runs the quick tier.
//
// The flags -rounds, -cluster-rounds and -nemesis-rounds set how many faults the crash, cluster and
// nemesis tests inject. docs/dev/testing.md explains seeds and prerequisites.
package system
