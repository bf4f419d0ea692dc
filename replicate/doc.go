// Package replicate sends a group's sealed epochs to the provider and commits them as recovery
// points.
//
// The Shipper takes each sealed epoch from the write path and encodes it (replicate/codec) into
// content-addressed packs (replicate/pack). It uploads the packs to the provider (replicate/rpc),
// commits them as a point under its session term, and reports the outcome to the write path. A
// commit (replicate/chain) is the small record that goes through Raft; its digest is part of the
// point's identity.
//
// The main types are:
//
//	Shipper       runs sessions (shipper.go, session.go) and takes each epoch to its commit (shipment.go, ahead.go)
//	packager      turns an epoch into packs and a commit; keeps the encoder and the file-system maps
//	fallbackView  reads from the provider's previous point where the gateway's copy is damaged
//	partialOld    is the old content of a group without a local copy, whose large rounds are staged (staging.go)
//	resyncPolicy  decides when to resend whole blocks, because no node can build on the previous point
//	pacer         chooses the packaging effort, from a budget of processor time and the speed of the link
//	outbox        uploads the packs of one epoch
//	resumeLog     saves the progress of that upload, so that it continues after a restart
//	resendMeter   counts the bytes that had to be sent again
//	volumeDedup   deduplicates against blocks that the provider already stores
//	indexer       adds existing volume content to the encoder's index
//	Pool          shares workers, buffers, the link (share.go) and index memory (indexbudget.go) among shippers
//
// Restore and IncrementalRestore copy data in the other direction, from the provider to the
// gateway, with replicate/blocksync and replicate/readahead.
//
// The head is a group's newest point. A leaf is the hash of one 4 KiB block (intercept/leaf). The
// ledger is the write path's durable record of the last committed point and of a commit that may
// have been sent.
package replicate
