// Package leader is the periodic housekeeping of the cluster's leader: retention, the release of
// wire packs, the clocks of retention locks and the moves of replicas. Each decision takes effect
// as a Raft command.
package leader
