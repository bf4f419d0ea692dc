// Package chain is what gateway and provider both know of a group's history: a chain of commits, each of which names the point that
// it builds on, and the marks that say who may continue the chain. It does no I/O, and links neither side's storage.
//
// A commit has one type, Commit, and two encodings: the canonical one, which its digest covers, and a Delta against the commit before,
// which keeps a group of many volumes cheap. Whatever else has a commit holds those bytes, and stays because it is sent or stored:
//
//	rpc.CommitRequest                        from gateway to leader, with term and small packs
//	meta.Commit, ShiftedCommit, DeltaCommit  in Raft's log, with acknowledgements; three, since a command is never extended
//	meta's points                            in Raft's state and its snapshots; mostly as deltas, for there may be a million
//	index.Point                              beside the blocks, on a node and in the bucket; whole, so that it outlives Raft's state
package chain
