package blocksync

import (
	"sync/atomic"

	"github.com/weirstor/weir/intercept/leaf"
)

// Probed wraps local content that is slow to fail, such as a volume without a local copy. After a
// failed read, the next one first tries a single block.
func Probed(r Reader) Reader { return &probed{reader: r} }

type probed struct {
	reader Reader
	failed atomic.Bool
}

func (r *probed) ReadAt(p []byte, off int64) error {
	if len(p) > leaf.BlockSize && r.failed.Load() {
		if err := r.reader.ReadAt(p[:leaf.BlockSize], off); err != nil {
			return err
		}
	}
	err := r.reader.ReadAt(p, off)
	r.failed.Store(err != nil)
	return err
}
