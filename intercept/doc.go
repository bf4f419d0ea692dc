// Package intercept implements the gateway's write path. Every write to a volume is appended to a
// local write log before it is acknowledged. The volumes of a group share one log, so their writes
// have a single order. The package also reads volumes, hands sealed intervals of the log to
// replication, and destages them, which means moving their data from the log to each volume's base
// file.
//
// # Terms
//
//	Group     volumes that share one write log; stored in one directory
//	Volume    one block device; implements target.Device
//	Handle    the device that hosts use; stays valid when Volume.Regroup moves the volume
//	base      the file that holds a volume's destaged content, and its leaf table
//	leaf      the hash of one block
//	layer     an index of one interval of the log, which maps volume ranges to log records
//	stack     an immutable list of the layers above the base; a reader pins one
//	epoch     a sealed interval of the log, which Group.Next hands to replication
//	commit    the provider's confirmation that it has stored an epoch
//	view      the content of a volume at one log position
//	overflow  destaging epochs before they are committed, because the log is nearly full
//	shadow    old blocks that are kept so that a point stays readable during overflow
//
// # The path of a write
//
// The volume checks the range and tags the write with its class. wal.Log.Reserve assigns its place
// in the order, and Write copies the payload to the log's page cache. The write is then inserted
// into the active layer, where readers find it. Complete returns once all earlier records are
// written too. Finally, Volume.awaitAck waits for an fdatasync of the log, which all waiting
// writers share, and applies the throttles.
//
// If the volume has cached writes (Volume.SetCached), only flushes and writes with FUA always wait
// for the sync. Other writes wait only when much unsynced data has accumulated.
//
// # Components of a group
//
// A Group owns the following components. Each guards its own state and calls only components that
// are listed before it. Group.assemble connects them.
//
//	damageLog            the blocks that could not be read, and the repairs that were made
//	fetcher              reads good copies of damaged blocks from the provider
//	groupDir             file names, the lock against other processes, free disk space
//	wal.Log              orders writes and stores them durably
//	ledger               the checkpoint: where the log starts, which point is committed and which files exist
//	stacks               the layers and the readers that have pinned them
//	merger               merges adjacent layers
//	bases                the open base files
//	shadows              the chain of shadows
//	contentReader        reads through layers, shadows and bases
//	firstSyncs           tracks the parts of adopted and imported volumes that are not sent yet
//	sealer               ends epochs; runs a goroutine
//	catalog              creates, grows and deletes volumes
//	commitWaits          makes flushes wait for commits in sync mode
//	outbox               hands epochs to replication and records the outcome
//	replicationThrottle  slows hosts to the commit rate, if enabled
//	destageThrottle      slows hosts to the destage rate before the log is full
//	floodThrottle        slows large writes that delay the flushes of another volume
//	destager             writes layers to the bases and frees the log; runs a goroutine
//
// The ledger is the exception: before each write, it has Group.listFiles collect the files of
// bases, shadows and firstSyncs.
//
// A goroutine that needs several locks must take them in a fixed order, or it can deadlock. It
// first locks the catalog, then the sealer, then the mutex base.writing, and then the merger or the
// shadows. After those, it locks the ledger, then the write log, and finally the stacks.
//
// The groups of a gateway are independent of each other and share only a Pool.
//
// # Shadows give way to hosts
//
// Each block in a shadow has a purpose (shadowspace.go). When the disk is short of space, the
// content that only makes packs smaller is given up first, and then the content that the epoch in
// flight has yet to send. That epoch is abandoned if it meets such a block, and a later one
// replaces it (abandon.go). The entries of the blocks always remain, because they list the changes.
//
// # Groups without a local copy
//
// The copy of a VM may keep only the leaves of committed blocks (localcopy.go). Every read is
// verified against a leaf, so a block whose content was evicted fails with ErrNotKept, unless the
// VM's own disk still has it (leafread.go). A lost leaf is never computed from the hole that
// eviction has left (lostleaves.go). staging.go bounds the unsent content.
//
// # Files in a group's directory
//
//	LOCK            keeps other processes out
//	checkpoint      two slots, and checkpoint.backup a copy; see package checkpoint
//	log-NNNNNN.seg  segments of the write log; see package wal
//	headers-N       second copy of the record headers of a segment; see package wal
//	base-ID.raw     destaged content of a volume, a sparse file
//	base-ID.leaf    its leaf table; see package leaf
//
// docs/dev/formats/write-log.md also lists the files that exist only temporarily.
//
// docs/dev/decisions/destaging.md explains when the destager slows down, pauses and merges epochs.
package intercept
