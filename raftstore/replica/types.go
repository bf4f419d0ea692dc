package replica

import (
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/dedup"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/raftstore/replica/internal/point"
	"github.com/weirstor/weir/raftstore/replica/internal/scrub"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Errors that callers may need to distinguish.
var (
	ErrNotIngested = store.ErrNotIngested // this node does not store the point
	ErrNoReplica   = store.ErrNoReplica   // no other replica stores the point
	ErrNoGoodCopy  = store.ErrNoGoodCopy  // the other replicas that store the point have lost a part of the range
	ErrNoVolume    = store.ErrNoVolume    // the volume is not part of the point
	ErrNoDisk      = store.ErrNoDisk      // the node has no such standby disk
	ErrMismatch    = store.ErrMismatch    // the content does not match the state hash of its commit
	ErrClosed      = store.ErrClosed      // the Set is closed
)

// Directories below Options.Dir in which RebuildIndex keeps the previous index and store packs.
const (
	OldIndexDir = store.OldIndexDir
	OldStoreDir = store.OldStoreDir
)

// Types for ingesting points. They are documented in the internal packages that define them.
type (
	Entry         = group.Entry
	MissingPoints = group.MissingPoints
	Gap           = group.Gap
	Stuck         = group.Stuck
	DecodeFunc    = ingest.DecodeFunc
	FetchFunc     = ingest.FetchFunc
	Peer          = ingest.Peer
	ChangeLister  = ingest.ChangeLister
	ClassLister   = ingest.ClassLister
	MismatchError = ingest.MismatchError
)

// Types for reading points.
type (
	Point       = point.Reader
	LocalReader = point.LocalReader
	Change      = store.Change
	Explanation = store.Explanation
	BlockFinder = dedup.Finder
)

// Types for the bucket.
type (
	Bucket        = cloud.Bucket
	BucketObject  = cloud.BucketObject
	UnusedObjects = cloud.Unused
)

// Types for standby disks.
type (
	DiskSpec     = disk.Spec
	DiskStatus   = disk.Status
	VerifyReport = disk.Report
)

// Types for scrubbing.
type (
	Damage      = scrub.Damage
	ScrubReport = scrub.Report
)
