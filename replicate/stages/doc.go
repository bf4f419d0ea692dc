// Package stages measures where replication spends its time. A Meter is always in exactly one
// stage, so the times of all stages add up to the elapsed time. The stage with the largest fraction
// is the bottleneck. A large fraction of Idle means that there is none, because replication keeps
// up with the hosts' writes.
//
// Sending is the time during which packaging only waits for the provider. Apportion apportions that
// time among the link, the provider's disk and its quorum, according to the timings in the
// provider's replies.
//
// Measuring costs a few clock readings per epoch and pack, and takes no lock of the write path.
package stages
