// Package chain defines the history of a group as gateway and provider both see it. The history is
// a chain of commits, each of which names the point that it builds on. Special owner IDs determine
// who may continue the chain. The package does no I/O and depends on neither side's storage.
//
// A Commit has two encodings. Its digest covers the canonical one. A Delta against the previous
// commit keeps commits small in a group with many volumes. The following types only wrap these
// encodings, and remain separate because they are wire or storage formats:
//
//	rpc.CommitRequest                        sent from gateway to leader, with the term and small packs
//	meta.Commit, ShiftedCommit, DeltaCommit  in the Raft log, with acknowledgements; three types, as commands are never extended
//	meta's points                            in the Raft state and snapshots; mostly deltas, as there may be a million
//	index.Point                              with the blocks, on a node and in the bucket; complete, to outlive the Raft state
package chain
