// Package replicate carries a group from sealed epoch to committed point.
//
// The Shipper takes each sealed epoch of a group from the write path, has it packaged (replicate/codec) into
// content-addressed packs (replicate/pack), puts the packs to the provider (replicate/rpc), commits them as a point
// under its session term, and tells the write path the outcome. A Commit is the small record that goes through Raft;
// its digest is part of the point's identity.
//
// Its parts:
//
//	Shipper    sessions (shipper.go, session.go), and an epoch's way to its commit (shipment.go, ahead.go)
//	packager   turns an epoch into packs and a commit; keeps the encoder and what is known of file systems
//	standIn    has the previous point stand in for damaged content of the gateway
//	pacer      chooses the effort of a burst
//	outbox     puts the packs of one epoch
//	borrower   asks what the provider stores already
//	learner    reads earlier content into the index
//	Pool       what the shippers of a gateway share: workers, buffers, link (share.go), memory of indexes (indexbudget.go)
//
// The way back from the provider is Restore, Filling and Rewind.
package replicate
