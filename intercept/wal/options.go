package wal

import (
	"log/slog"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// Options say where a log is and how large it may become.
type Options struct {
	FS     vfs.FS
	Dir    string
	Group  ident.GroupID
	Logger *slog.Logger

	Space        *fair.Space // the budget, which other logs may share
	Disk         *fair.User
	BytesMax     int64 // of the budget that this log takes at most
	RecordCost   int64 // bytes that a record counts as at least, for the memory that the owner needs to find it
	SegmentBytes int64 // length of a segment; a multiple of PageBytes, at least SegmentBytesMin
	ShortBytes   int64 // length of the files of a quiet log; likewise, and at most SegmentBytes
	LeaveBytes   int64 // of the disk, that new segments beyond the first four leave free

	SpaceWait time.Duration // how long Reserve waits in a full log
	Retry     time.Duration // between tries to make a segment after one failed
	Idle      time.Duration // without a new segment, after which the log gives back what it does not need

	// Each of these may be nil.
	OnFirst   func() // the first record of a context is reserved; called under the log's lock
	OnFull    func() // a writer begins to wait for room that only the owner can make; must not block
	OnSqueeze func() // the log's limit has fallen
	OnFail    func() // the log has latched a failure; called once, without locks
	// BeforeShrink makes sure that no recovery falls back to an earlier Start than the present one: its records are about to go.
	BeforeShrink func() error
}

// roomFor is the length of a file that takes a batch of n bytes.
func (o *Options) roomFor(n int64) int64 {
	room := o.ShortBytes
	for BatchBytesMax(room) < n {
		room *= 2
	}
	return min(room, o.SegmentBytes)
}
