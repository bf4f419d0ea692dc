// Package commit is the write path of the provider cluster. PackService replicates wire packs to a
// quorum of their group's replicas. SessionService grants terms to gateways, and proposes a commit
// to Raft once all of its packs are on a quorum.
package commit
