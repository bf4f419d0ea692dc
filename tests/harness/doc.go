// Package harness starts the real binary and other programs for system tests and benchmarks. It
// returns errors instead of using package testing, so that the tests and the benchmark program can
// share it.
//
// A Daemon is a weir process with its own data directory and free ports. It is ready once its admin
// port reports so, and is stopped or killed by its process ID. A Mount is a kernel file system on
// an NBD export, attached through nbdfuse and a loop device. A Network is a set of machines in
// network namespaces, and a Line is a slow or bad link to one of them.
//
// A Daemon has the default settings, except for those in its Spec and the directories for a node's
// standby disks. The leaf key of a new cluster follows from the seed of the test run.
package harness
