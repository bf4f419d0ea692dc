package replica

import (
	"cmp"
	"log/slog"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica/internal/gc"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
)

// Options configure a Set. Dir and Packs are required.
type Options struct {
	Dir   string       // directory for the node's store packs, index and sidecar files
	Packs *packs.Store // wire packs
	Fetch FetchFunc    // fetches missing wire packs; nil if there is no other node
	Peer  Peer         // copies points from other replicas; nil if there are none
	Node  string       // the node's name in logs
	Keys  *keys.Ring   // encrypts and decrypts frames; nil for no encryption

	HasQuota func(ident.GroupID) bool // nil if no group has a quota
	Locked   func(ident.GroupID) bool // whether a group has, or may have, a retention lock; nil if none has
	HasLock  func(ident.GroupID) bool // whether it is known to have one

	Journal func(ident.GroupID) JournalPolicy // nil if no group has a journal

	// Domain returns a name that is equal for groups that may share blocks, or "" if that is not
	// known yet. If it is nil, nothing is deduplicated. With Keys, and in the bucket, a group
	// shares only with itself.
	Domain func(ident.GroupID) string

	Bucket    Bucket        // receives the content of store packs; if nil, they stay in Dir
	LiftAfter time.Duration // how long a partly filled store pack waits before its upload; default 1 min

	LingerBytes int64 // size of dead store packs that may be kept until a manifest covers their points; 0 keeps none

	Decode      DecodeFunc           // default codec.Decode
	OpenBacking disk.OpenBackingFunc // default disk.OpenBacking
	FS          vfs.FS               // default: the operating system's
	Logger      *slog.Logger         // default: discard
	Workers     int                  // cores used for ingesting points; default: all
	Nice        int                  // if positive, background work runs on its own threads with this niceness
	MemoryBytes int64                // for caches, the index and points being ingested; default 256 MiB, at least 96 MiB

	ReserveBytes int64         // the file system's reserve
	RepackAfter  time.Duration // idle time before lightly compressed data is recompressed to free space; default 30 s
	ColdAfter    time.Duration // age at which a store pack is deduplicated and fully compressed; default DefaultColdAfter

	noUploader bool // a test uploads and writes the manifests itself
	shares
	fastWireBytes int64 // for tests
}

// DefaultColdAfter is longer than the trial of an appliance's update, so that the previous release
// can still open the store after it.
const DefaultColdAfter = 15 * time.Minute

// cores is read before the daemon raises GOMAXPROCS, because the additional threads are meant for
// the frontends.
var cores = runtime.GOMAXPROCS(0)

func (o *Options) fill() {
	if o.Decode == nil {
		o.Decode = codec.Decode
	}
	if o.OpenBacking == nil {
		o.OpenBacking = disk.OpenBacking
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Node != "" {
		o.Logger = o.Logger.With("node", o.Node)
	}
	if o.Workers <= 0 {
		o.Workers = cores
	}
	if o.LiftAfter <= 0 {
		o.LiftAfter = time.Minute
	}

	o.divide(o.MemoryBytes, o.Workers)
	o.RepackAfter = cmp.Or(o.RepackAfter, 30*time.Second)
	o.ColdAfter = cmp.Or(o.ColdAfter, DefaultColdAfter)
}

func (o *Options) forStore() store.Options {
	opt := store.Options{
		Dir:             o.Dir,
		FS:              o.FS,
		Keys:            o.Keys,
		Logger:          o.Logger,
		Nice:            o.Nice,
		ReserveBytes:    o.ReserveBytes,
		Peer:            o.Peer,
		Locked:          o.Locked,
		HasLock:         o.HasLock,
		Domain:          o.Domain,
		HasBucket:       o.Bucket != nil,
		FrameCacheBytes: o.frameCacheBytes,
		IndexCacheBytes: o.indexCacheBytes,
		MemTableBytes:   o.memTableBytes,
	}
	if o.Packs != nil {
		opt.LeafKeys = &o.Packs.LeafKeys
	}

	return opt
}

func (o *Options) forGC() gc.Options {
	return gc.Options{
		Jobs:        o.compactions,
		Workers:     o.Workers,
		Compressors: o.compressors,
		RepackAfter: o.RepackAfter,
		ColdAfter:   o.ColdAfter,
		LingerBytes: o.LingerBytes,
		HasQuota:    o.HasQuota,
	}
}

func (o *Options) forIngest(storingFast func()) ingest.Options {
	return ingest.Options{
		Packs:         o.Packs,
		Fetch:         o.Fetch,
		Peer:          o.Peer,
		Decode:        o.Decode,
		StoringFast:   storingFast,
		SmallPoints:   o.smallPoints,
		LargePoints:   o.largePoints,
		PoolSize:      o.poolSize,
		BuilderBytes:  o.builderBytes,
		FastWireBytes: o.fastWireBytes,
	}
}

// The default and minimum of Options.MemoryBytes, and the memory that its consumers need, in bytes.
const (
	memoryDefault = 256 << 20
	memoryMin     = 96 << 20
	cacheMax      = 64 << 20 // limit for each cache; beyond it, the page cache does just as well

	smallPointMemory = 8 << 20  // the point's wire pack, columns and blocks
	largePointMemory = 32 << 20 // a wire pack, the decoder's copy sources and the point builder
	helperMemory     = 6 << 20  // for each goroutine on a large point: a frame's columns, blocks and a builder
	compactionMemory = 32 << 20 // the heads and references of a pack, and an encoder
	compressorMemory = 5 << 20  // a further encoder, and its queued frames
)

// compressorsMax is the number of compressors that the one goroutine which reads and indexes a cold
// pack can keep busy.
const compressorsMax = 8

// shares is the division of Options.MemoryBytes. Decoded frames, the index cache and small points
// get an eighth each, the index's memtables up to an eighth, and large points three eighths. The
// rest is for standby disks, compaction and the bucket. Work waits for its share instead of
// exceeding it.
type shares struct {
	frameCacheBytes int64
	indexCacheBytes int64
	memTableBytes   int64
	builderBytes    int64 // changed blocks of one point
	journalBytes    int64 // wire packs that wait for the journal; they take memory only during a burst
	smallPoints     int   // points that are ingested at the same time
	largePoints     int
	poolSize        int // goroutines that work on one large point
	compactions     int // packs that are rewritten at the same time
	compressors     int // goroutines that compress one cold pack
}

// divide computes the shares, except those that a test has set.
func (s *shares) divide(memory int64, cores int) {
	memory = max(cmp.Or(memory, memoryDefault), memoryMin)
	fit := func(budget, each int64) int { return int(max(1, min(budget/each, int64(cores)))) }
	s.frameCacheBytes = cmp.Or(s.frameCacheBytes, min(memory/8, cacheMax))
	s.indexCacheBytes, s.memTableBytes = min(memory/8, cacheMax), min(memory/16, 16<<20)
	s.journalBytes = cmp.Or(s.journalBytes, memory/4)
	s.smallPoints = fit(memory/8, smallPointMemory)
	s.compactions = cmp.Or(s.compactions, min(fit(memory/8, compactionMemory), (cores+1)/2))
	s.compressors = min(fit(memory/8, compressorMemory), compressorsMax)
	s.poolSize = fit(memory*3/16-largePointMemory, helperMemory)
	s.largePoints = fit(memory*3/8, largePointMemory+int64(s.poolSize)*helperMemory)
	s.builderBytes = cmp.Or(s.builderBytes, int64(max(4, 2*s.poolSize))*store.BatchBytes)
}
