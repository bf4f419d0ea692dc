package wal

import (
	"log/slog"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// Options configure the location and size limits of a log.
type Options struct {
	FS     vfs.FS
	Dir    string
	Group  ident.GroupID
	Logger *slog.Logger

	Space        *fair.Space // the space budget, which other logs may share
	Disk         *fair.User
	BytesMax     int64 // the most that this log may use of the budget
	RecordCost   int64 // minimum bytes charged per record, to bound the memory of the owner's index
	SegmentBytes int64 // length of a segment; a multiple of PageBytes, at least SegmentBytesMin
	ShortBytes   int64 // file length in a quiet log; same constraints, and at most SegmentBytes
	LeaveBytes   int64 // disk space that segments beyond the first four must leave free

	SpaceWait time.Duration // how long Reserve waits in a full log
	Retry     time.Duration // delay before retrying after a segment could not be created
	Idle      time.Duration // time without a new segment after which the log releases unneeded space

	Published  ident.Seq // for Recover: the records up to here may be known elsewhere, so the log must never end before them
	AcceptLoss bool      // for Recover: end the log at damage that would otherwise cause ErrEndLost

	// Callbacks. Each may be nil.
	OnFirst   func() // the first record of a context was reserved; called under the log's lock
	OnFull    func() // a writer starts waiting for space that only the owner can free; must not block
	OnSqueeze func() // the log's space limit has decreased
	OnFail    func() // the log has latched a failure; called once, without locks
	// BeforeShrink is called before the records that precede the current Start are discarded. It
	// must ensure that no recovery can fall back to an earlier Start.
	BeforeShrink func() error
}

// fileBytesFor returns the file length needed for a batch of n bytes.
func (o *Options) fileBytesFor(n int64) int64 {
	room := o.ShortBytes
	for BatchBytesMax(room) < n {
		room *= 2
	}
	return min(room, o.SegmentBytes)
}
