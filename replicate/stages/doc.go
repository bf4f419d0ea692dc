// Package stages measures where the time of replication goes. A Meter is always in exactly one stage, so that the times
// of all stages add up to the time that has passed: the stage with the largest fraction is the one that limits the others,
// and a large fraction of Idle says that nothing does, because hosts write no more than what all stages can carry.
//
// Sending is the time in which packaging has nothing to do but wait for the provider. Divide gives it to the link, the
// provider's disk and its quorum in the proportion in which the provider said to have spent the time of its answers.
//
// It costs a few readings of the clock for each epoch and pack, and takes no lock of the write path.
package stages
