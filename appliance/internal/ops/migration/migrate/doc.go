// Package migrate sequences the steps of a cutover and stores its progress durably, so that an interrupted cutover can be rolled
// back or resumed.
//
// A System performs the steps. Every step before Fence can be undone, after which the held writes continue at the source. Fence is
// the point of no return: later steps are repeated until they succeed.
package migrate
