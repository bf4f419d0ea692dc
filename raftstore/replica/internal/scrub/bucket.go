package scrub

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// readObjects downloads every object that this node's index refers to, and checks it against its name. A local scrub assumes that
// the objects are intact.
func (k *pass) readObjects() error {
	h := k.bucket
	if h == nil {
		return nil
	}
	for _, no := range h.Numbers() {
		if k.local {
			k.bad[no] = false
			continue
		}
		o, err := h.Find(no)
		if err != nil || k.s.Index.Packs.Usage(no).Live == 0 {
			continue
		}
		if err := k.limiter.wait(k.ctx, int64(o.Size)); err != nil {
			return fmt.Errorf("scrub: %w", err)
		}
		err = h.Verify(k.ctx, o)
		switch {
		case err == nil:
		case errors.Is(err, bucket.ErrNotFound), errors.Is(err, bucket.ErrDamaged):
			k.s.Opt.Logger.Error("scrub: an object of the bucket is damaged or missing", "object", o.ID, "err", err)
		default:
			return fmt.Errorf("scrub: object %s can not be read: %w", o.ID, err)
		}
		k.report.Packs++
		k.report.Bytes += int64(o.Size)
		k.bad[no] = err != nil
	}
	return nil
}

// cached returns the suspect's blocks from the node's caches of the bucket, or nil unless all of them are cached.
func (k *pass) cached(x suspect) []byte {
	r, err := k.s.Index.NewReader()
	if err != nil {
		return nil
	}
	var s index.Slot
	number, err := r.Lookup(x.Volume, x.Slot, x.Number, &s)
	if err = errors.Join(err, r.Close()); err != nil || number != x.Number {
		return nil
	}
	out := make([]byte, x.count*leaf.BlockSize)
	for i := range x.count {
		b := &s[x.first+i]
		if b.IsZero() {
			continue
		}
		if !storepack.IsShared(b.Loc.Pack) {
			return nil
		}
		data, err := k.s.BlockData(b)
		if err != nil {
			return nil
		}
		copy(out[i*leaf.BlockSize:], data)
	}
	return out
}
