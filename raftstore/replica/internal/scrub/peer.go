package scrub

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

// repairTimeout limits the time for reading one range from a peer.
const repairTimeout = time.Minute

// repair fetches the suspect's blocks from the cache, or from a peer at the point p, and stores them again if they match the
// leaves in the index. All points that contain the blocks then read the new copy, which is durable on return.
func (k *pass) repair(x suspect, v *scrubVolume, p *index.Point) error {
	off := int64(x.Slot)*index.SlotBytes + int64(x.first)*leaf.BlockSize
	if cached := k.cached(x); cached != nil {
		return k.restore(x, v, off, cached)
	}
	if k.peer == nil {
		return errors.New("no other replica to repair from")
	}
	rec := p.Find(v.id)
	if rec == nil {
		return fmt.Errorf("%w: %s", store.ErrNoVolume, v.id)
	}
	n := min(int64(x.count)*leaf.BlockSize, rec.Size-off)
	ctx, cancel := context.WithTimeout(k.ctx, repairTimeout)
	defer cancel()
	b, err := k.peer.ReadPoint(ctx, p.Point, v.id, off, int(n))
	if err != nil {
		return err
	}
	if int64(len(b)) != n {
		return fmt.Errorf("%w: peer sent %d bytes at %d, asked for %d", target.ErrOutOfRange, len(b), off, n)
	}
	return k.restore(x, v, off, b)
}

// restore repairs the suspect from content, which starts at off, and checks that the blocks are readable afterwards.
func (k *pass) restore(x suspect, v *scrubVolume, off int64, content []byte) error {
	apart := pass{s: k.s, groups: k.groups, ctx: k.ctx} // a separate pass, so that the damage is not reported twice
	if _, err := apart.repairRange(v.group, v.id, off, content); err != nil {
		return err
	}
	if still, err := k.stillDamaged(x); err != nil || !still {
		return err
	}
	return fmt.Errorf("%w: the peer has other content for %d bytes at %d", store.ErrMismatch, len(content), off)
}
