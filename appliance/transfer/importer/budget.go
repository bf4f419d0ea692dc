package importer

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"
)

const (
	// bufferBytes is the memory of one import apart from its decompression window: the buffers of
	// the copy, and the list of runs.
	bufferBytes = 12 << 20
	// smallWindow is enough for gzip, bzip2, zstd up to level 19 and xz up to level 6.
	smallWindow = 8 << 20
)

// errWindow means that a compressed stream needs a larger window than was reserved.
var errWindow = errors.New("decompressing it needs more memory than the setting memory leaves for imports")

// Budget is the memory that concurrent imports share. It is safe for concurrent use.
type Budget struct {
	free      *semaphore.Weighted
	windowMax int64
}

// NewBudget returns a budget of the given bytes, or of the least that one import needs if that is
// more.
func NewBudget(bytes int64) *Budget {
	bytes = max(bytes, bufferBytes+smallWindow)
	return &Budget{free: semaphore.NewWeighted(bytes), windowMax: bytes - bufferBytes}
}

// Open reserves the memory for an import, and opens the source as o.Open does. If other imports
// hold the memory, it first calls waiting(true), and waiting(false) when it continues. The caller
// calls release after it has closed the source. Copy fails if a file of the source changes.
//
// The window that a compressed stream needs shows only while it is read, usually in its first
// bytes. Open therefore starts with a small reservation, and starts again with a larger one if
// necessary. It holds no memory while it waits, so imports cannot deadlock.
func (b *Budget) Open(ctx context.Context, o Options, place string, waiting func(bool)) (src Source, release func(), err error) {
	for o.window = smallWindow; ; o.window = min(4*o.window, b.windowMax) {
		bytes := bufferBytes + o.window
		if !b.free.TryAcquire(bytes) {
			waiting(true)
			if b.free.Acquire(ctx, bytes) != nil {
				return nil, nil, context.Cause(ctx)
			}
			waiting(false)
		}

		o.watch = watch{}
		if src, err = o.Open(ctx, place); err == nil {
			return watchedSource{src, o.watch}, func() { b.free.Release(bytes) }, nil
		}

		b.free.Release(bytes)
		if !errors.Is(err, errWindow) || o.window == b.windowMax {
			return nil, nil, err
		}
	}
}
