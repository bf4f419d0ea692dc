// Command record runs real programs on ext4 and XFS, and records their writes for "weir train
// --writes". It needs root.
//
//	go run ./tests/record DIR
//
// The workloads are in workloads.sh. Those for training go to DIR/train, and those for the
// evaluation to DIR/judge. A recording that exists is kept. The first epoch of each recording
// creates the file system, the second prepares the workload, and each further epoch is one step of
// the workload.
package main
