// Package migrate sequences the steps of a cutover and stores its progress durably, so that an
// interrupted cutover can be rolled back or resumed.
//
// A System performs the steps. Every step before Fence can be undone, after which the held writes
// continue at the source. Fence is the point of no return: later steps are repeated until they
// succeed.
//
// # A cutover drains the log before it holds writes
//
// Sending a full log can take minutes, which is longer than hosts wait for a disk. The drain
// (docs/guide/moving.md) step of a cutover therefore sends the backlog in rounds while hosts keep
// writing, like the pre-copy phase of a live migration. It stops when a round takes at most one
// second, or after two rounds in a row without progress. A round makes progress if its duration, or
// the amount that hosts wrote during it, is a quarter lower than at the last such improvement. The
// duration alone would mislead: the first throttled round still sends what hosts wrote at full
// speed, and can be the longest of all.
//
// The throttling of hosts ends when a quiesce hook runs, because slowing down a shutdown would only
// lengthen the downtime.
//
// Limit: The downtime can be estimated, but it has no guaranteed upper bound.
package migrate
