package intercept

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target/errkind"
)

// Errors of this package. The methods of target.Device return the errors of package target instead.
var (
	ErrExists   = errkind.Conflict.Errorf("exists already")
	ErrNotFound = errkind.NotFound.Errorf("does not exist")
	ErrNotGroup = errors.New("directory holds no group")
	ErrInUse    = errkind.Conflict.Errorf("in use by another process")
	ErrArgument = errkind.Invalid.Errorf("not acceptable")
	ErrBusy     = errkind.Conflict.Errorf("not possible yet")
	ErrImage    = errkind.Invalid.Errorf("image cannot be adopted")
)

// DamageError describes damage to data that had been made durable. Open fails with it.
type DamageError = wal.DamageError

// Options configures a group. The zero value is usable, but does not seal epochs by time.
type Options struct {
	Pool   *Pool // resources shared with other groups; nil: a private pool of LogBudget bytes
	Weight int   // the group's weight in the pool; 0: 1

	LogBudget     int64         // bytes that the log may take on disk; 0: all of the pool's
	SegmentBytes  int64         // maximum segment size, fixed when the group is created; 0: 32 MiB, less if the budget is small
	EpochInterval time.Duration // a non-empty epoch is sealed after this time; 0: only by size and on request
	EpochBytes    int64         // an epoch is sealed when it takes this much of the log; 0: 64 MiB, at most a quarter of what the log may use
	LeaveBytes    int64         // disk space that volumes and a growing log leave free; 0: 16 MiB
	SpareBytes    int64         // further disk space that old content leaves free if it only saves bytes on the link; 0: 64 MiB
	SpaceWait     time.Duration // how long a write waits for log space before it fails with target.ErrNoSpace; 0: 20 s
	Logger        *slog.Logger  // nil: nothing is logged
	FS            vfs.FS        // nil: the operating system's file system

	// AcceptLoss lets Open give up writes that only this gateway had, where it would otherwise
	// fail; see NeedsAcceptLoss.
	AcceptLoss bool

	// OnDegraded, if set, is called when sync mode stops waiting for commits and when it resumes.
	// No locks are held during the call.
	OnDegraded func(degraded bool, why string)

	// Cached returns the initial Volume.SetCached setting of a volume that is opened or created. If
	// it is nil, no volume has cached writes.
	Cached func(ident.VolumeID) bool

	Now func() time.Time

	retry      time.Duration // delay between retries after a transient failure; 0: 1 s
	foreground bool          // the destager does not yield to hosts
	shortBytes int64         // segment size of a lightly used log; 0: 2 MiB, at most SegmentBytes
	idle       time.Duration // idle time after which the log releases its disk space; 0: 30 s
	lastBytes  int64         // replaces spaceLimits.last unless it is 0
	pieceMin   int64         // minimum bytes of a first sync per epoch; 0: 32 MiB
	pieceMax   int64         // maximum bytes of a first sync per epoch; 0: 1 GiB
}

const (
	defaultSegmentBytes = 32 << 20
	defaultEpochBytes   = 64 << 20
	defaultSpareBytes   = 64 << 20
	defaultSpaceWait    = 20 * time.Second
	defaultRetry        = time.Second
	defaultShortBytes   = 2 << 20
	defaultIdle         = 30 * time.Second
)

// withDefaults returns o with defaults in its unset fields.
func (o Options) withDefaults() Options {
	if o.Pool == nil {
		o.Pool = NewPool(PoolOptions{LogBudget: o.LogBudget})
	}
	if o.LogBudget == 0 {
		o.LogBudget = o.Pool.budget
	}

	if o.SegmentBytes == 0 {
		o.SegmentBytes = min(defaultSegmentBytes, o.LogBudget/8) / wal.PageBytes * wal.PageBytes
		o.SegmentBytes = max(o.SegmentBytes, 16*wal.PageBytes)
	}

	if o.EpochBytes == 0 {
		o.EpochBytes = defaultEpochBytes
	}
	if o.LeaveBytes == 0 {
		o.LeaveBytes = DefaultLeaveBytes
	}
	if o.SpareBytes == 0 {
		o.SpareBytes = defaultSpareBytes
	}
	if o.SpaceWait == 0 {
		o.SpaceWait = defaultSpaceWait
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.retry == 0 {
		o.retry = defaultRetry
	}
	if o.pieceMin == 0 {
		o.pieceMin = pieceBytesMin
	}
	if o.pieceMax == 0 {
		o.pieceMax = pieceBytesMax
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// forLog returns the options for the log in dir, whose checkpoint is s.
func (o Options) forLog(dir string, s *checkpoint.State, disk *fair.User) wal.Options {
	return wal.Options{
		FS:           o.FS,
		Dir:          dir,
		Group:        s.Group,
		SegmentBytes: s.SegmentBytes,
		ShortBytes:   min(cmp.Or(o.shortBytes, defaultShortBytes), s.SegmentBytes),
		Space:        o.Pool.space,
		Disk:         disk,
		BytesMax:     min(o.LogBudget, o.Pool.budget),
		RecordCost:   o.Pool.recordCost,
		Idle:         cmp.Or(o.idle, defaultIdle),
		LeaveBytes:   o.LeaveBytes,
		SpaceWait:    o.SpaceWait,
		Retry:        o.retry,
		Logger:       o.Logger,
	}
}

// PoolOptions sets the resources that the groups of a gateway share.
type PoolOptions struct {
	LogBudget   int64      // disk space for all logs; 0: 4 GiB
	MemoryBytes int64      // memory for the indexes of the logs; 0: 256 MiB
	Disk        *fair.Disk // I/O time; nil: a new one
}

const (
	defaultLogBudget   = 4 << 30
	defaultMemoryBytes = 256 << 20

	// recordMemory is the most index memory that one log record needs, in bytes: its own entry and
	// one for an entry that it splits, both doubled while layers are merged.
	recordMemory = 128
)

// Pool holds the resources that the groups of a gateway share: log space, memory and disk time. It
// is safe for concurrent use.
type Pool struct {
	budget int64 // bytes
	// recordCost is the minimum number of budget bytes that a record is charged. A log whose
	// indexes have used up their memory therefore counts as full, and one mechanism shares out both
	// disk space and memory.
	recordCost int64
	space      *fair.Space
	disk       *fair.Disk
}

// NewPool returns an empty pool. Groups join it through Options.Pool.
func NewPool(opt PoolOptions) *Pool {
	budget := cmp.Or(opt.LogBudget, defaultLogBudget)
	records := max(1, cmp.Or(opt.MemoryBytes, defaultMemoryBytes)/recordMemory)
	return &Pool{
		budget:     budget,
		recordCost: budget / records,
		space:      fair.NewSpace(budget),
		disk:       cmp.Or(opt.Disk, fair.NewDisk()),
	}
}

// Used returns the bytes that the logs use, as of their last epoch or segment, and their budget.
func (p *Pool) Used() (used, budget int64) { return p.space.Used() }

// SetLogBudget changes the disk space for all logs, to at most PoolOptions.LogBudget. A smaller
// budget takes effect as the logs shrink.
func (p *Pool) SetLogBudget(n int64) { p.space.SetBudget(min(n, p.budget)) }

// SetWeight changes Options.Weight.
func (g *Group) SetWeight(weight int) {
	g.log.SetWeight(max(weight, 1))
	g.disk.SetWeight(max(weight, 1))
}
