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

// Options configure a Set. Dir and Packs are needed.
type Options struct {
	Dir   string       // folder of the node's store packs, index and sidecars
	Packs *packs.Store // wire packs
	Fetch FetchFunc    // nil: there is nobody to fetch from
	Peer  Peer         // nil: there is nobody to copy from
	Node  string       // name for logs
	Keys  *keys.Ring   // encrypts frames, and opens those that are; nil: all are in the clear

	HasQuota func(ident.GroupID) bool // nil: no group has one

	Bucket    Bucket        // where store packs end up; nil: they stay in Dir
	LiftAfter time.Duration // how long a store pack that is not full waits for the bucket; default 1 min

	LingerBytes int64 // of store packs that are not needed may stay until the bucket is told of their points; 0: none

	Decode      DecodeFunc           // default codec.Decode
	OpenBacking disk.OpenBackingFunc // default disk.OpenBacking
	FS          vfs.FS               // default: the operating system's
	Logger      *slog.Logger         // default: discard
	Workers     int                  // cores that take points in; default: all
	Nice        int                  // above 0: workers and followers of disks run on threads of their own with this niceness
	MemoryBytes int64                // for caches, index and points that are being taken in; default 256 MiB, at least 96 MiB

	ReserveBytes       int64         // space of the file system that new points leave free
	CompactBytesPerSec int64         // pace at which store packs that are mostly dead are emptied; default 32 MiB/s
	RepackAfter        time.Duration // without hurry, before what was stored in a hurry is compressed again; default 30 s

	shares
	fastWireBytes int64 // for tests
}

// cores is taken before a daemon raises GOMAXPROCS: what it adds is for the frontends.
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
	if o.CompactBytesPerSec <= 0 {
		o.CompactBytesPerSec = 32 << 20
	}
	o.divide(o.MemoryBytes, o.Workers)
	o.RepackAfter = cmp.Or(o.RepackAfter, 30*time.Second)
}

func (o *Options) forStore() store.Options {
	return store.Options{Dir: o.Dir, FS: o.FS, Keys: o.Keys, Logger: o.Logger, Nice: o.Nice, ReserveBytes: o.ReserveBytes,
		HasBucket: o.Bucket != nil, FrameCacheBytes: o.frameCacheBytes, IndexCacheBytes: o.indexCacheBytes, MemTableBytes: o.memTableBytes}
}

func (o *Options) forGC() gc.Options {
	return gc.Options{CompactBytesPerSec: o.CompactBytesPerSec, RepackAfter: o.RepackAfter, LingerBytes: o.LingerBytes}
}

func (o *Options) forIngest() ingest.Options {
	return ingest.Options{Packs: o.Packs, Fetch: o.Fetch, Peer: o.Peer, Decode: o.Decode, HasQuota: o.HasQuota,
		SmallPoints: o.smallPoints, LargePoints: o.largePoints, PoolSize: o.poolSize, AssemblyBytes: o.assemblyBytes,
		FastWireBytes: o.fastWireBytes}
}
