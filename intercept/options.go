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

// Errors of the package. Those that a Device returns are the sentinels of package target.
var (
	ErrExists   = errkind.Conflict.Errorf("exists already")
	ErrNotFound = errkind.NotFound.Errorf("does not exist")
	ErrNotGroup = errors.New("folder holds no group")
	ErrInUse    = errkind.Conflict.Errorf("in use by another process")
	ErrArgument = errkind.Invalid.Errorf("not acceptable")
	ErrBusy     = errkind.Conflict.Errorf("not possible yet")
	ErrImage    = errkind.Invalid.Errorf("image can not be adopted")
)

// DamageError names damage in what had been made durable; Open returns it and the group does not open.
type DamageError = wal.DamageError

// Options say how a group works. The zero Options are good ones, without a sealing interval.
type Options struct {
	Pool   *Pool // what the group shares with others; nil: it has one of its own, of LogBudget
	Weight int   // in the pool; 0: 1

	LogBudget     int64         // bytes that the log may take on disk; 0: all of the pool's
	SegmentBytes  int64         // most bytes of a log segment, fixed when the group is created; 0: 32 MiB, less if the budget is small
	EpochInterval time.Duration // an epoch that holds anything is sealed after this time; 0: only by size and on request
	EpochBytes    int64         // an epoch is sealed when it takes this much of the log; 0: 64 MiB, at most a quarter of what the log may use
	LeaveBytes    int64         // of the disk, that volumes and a growing log leave free; 0: 16 MiB
	SpaceWait     time.Duration // how long a write waits for room in the log before target.ErrNoSpace; 0: 20 s
	Logger        *slog.Logger  // nil: nothing is logged
	FS            vfs.FS        // nil: that of the operating system

	// OnDegraded, when set, is told when mode sync stops waiting for commits, and when it waits again; with nothing locked.
	OnDegraded func(degraded bool, why string)

	// Cached says of a volume that is opened or made whether its plain writes are answered before they are on stable
	// storage, as Volume.SetCached has it; nil: of none.
	Cached func(ident.VolumeID) bool

	Now func() time.Time

	retry      time.Duration // between tries after a failure that may pass; 0: 1 s
	foreground bool          // the destager does not yield to hosts
	shortBytes int64         // length of the files of a quiet log; 0: 2 MiB, at most a segment
	idle       time.Duration // after which a quiet log gives its room back; 0: 30 s
	pieceMin   int64         // bytes of a first sync that an epoch takes along at least; 0: 32 MiB
	pieceMax   int64         // and at most; 0: 1 GiB
}

const (
	defaultSegmentBytes = 32 << 20
	defaultEpochBytes   = 64 << 20
	defaultSpaceWait    = 20 * time.Second
	defaultRetry        = time.Second
	defaultShortBytes   = 2 << 20
	defaultIdle         = 30 * time.Second
)

// withDefaults fills in what is not set.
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
		o.LeaveBytes = defaultLeaveBytes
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

// forLog are the options of the log in dir, whose checkpoint is s.
func (o Options) forLog(dir string, s *checkpoint.State, disk *fair.User) wal.Options {
	return wal.Options{
		FS: o.FS, Dir: dir, Group: s.Group,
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
