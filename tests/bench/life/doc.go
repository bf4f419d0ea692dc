// Package life measures each step in the life of a protected VM, from its first copy to its
// failover, beside restic. It needs root, restic, free space for four times the VM's data, and an
// empty network namespace:
//
//	unshare --net go test ./tests/bench/life -bench . -benchtime 1x -timeout 0 -mib 1024
//
// The job "life" of the command bench lets the two benchmarks take turns. With -slow-link, the
// sites are connected at 100 Mbit/s with a round trip of 40 ms.
package life
