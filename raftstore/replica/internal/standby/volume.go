package standby

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
)

// volume implements disk.Volume: it gives package disk the points of a follower's volume.
type volume struct{ f *follower }

var (
	_ disk.Volume         = (*volume)(nil)
	_ disk.ArrivingVolume = (*volume)(nil)
)

func (v *volume) Newest(needs ...uint64) (disk.Content, error) {
	return v.newestIf(needs, func(p *store.Point) bool { return p.Complete(v.f.d.Spec().Volume) }), nil
}

func (v *volume) Arrived(needs ...uint64) (disk.Content, error) {
	return v.newestIf(needs, func(p *store.Point) bool { return p.Find(v.f.d.Spec().Volume) != nil }), nil
}

func (v *volume) newestIf(needs []uint64, suits func(*store.Point) bool) disk.Content {
	newest := v.f.g.PinNewestIf(v.f.d.Spec().ID, needs, suits)
	if newest == nil {
		return nil
	}
	return v.content(newest)
}

func (v *volume) content(h *store.Point) *content {
	spec := v.f.d.Spec()
	var unresponsive atomic.Bool // waiting for a node once for each lost block would take hours
	replicas := func(p []byte, off int64) bool {
		if unresponsive.Load() {
			return false
		}
		began := time.Now()
		err := v.f.s.ReadPeer(v.f.ctx, h.Point.Point, spec.Volume, p, off)
		unresponsive.Store(err != nil && time.Since(began) > stallMax)
		return true
	}

	return &content{
		stored: h,
		volume: *h.State(spec.Volume),
		view:   v.f.s.View(h, spec.Volume).WithSalvage(spec.Group, spec.Volume).WithReplicas(replicas).ForManyCalls(),
	}
}

func (v *volume) At(p ident.Point) (disk.Content, error) {
	rec, err := v.f.s.Index.Points.Lookup(p)
	if store.IsNoPoint(err) {
		return nil, fmt.Errorf("%w: %w", disk.ErrPointDeleted, err)
	}
	if err != nil {
		return nil, err
	}

	h, err := store.NewPoint(rec)
	if err != nil {
		return nil, err
	}
	if rec.Find(v.f.d.Spec().Volume) == nil {
		return nil, fmt.Errorf("%w: point %v does not have the volume", disk.ErrPointDeleted, p)
	}
	return v.content(h), nil
}

func (v *volume) Changed(from, to disk.Content, f func(first, count uint64) error) error {
	var old *store.View
	if o, _ := from.(*content); o != nil {
		old = o.view
	}
	return to.(*content).view.ChangedSince(old, f)
}

// content implements disk.Content for a volume at one point. The point stays pinned while the disk
// needs it.
type content struct {
	stored *store.Point
	volume chain.VolumeState // as the point's commit lists it
	view   *store.View
}

func (c *content) Point() ident.Point { return c.stored.Point.Point }

func (c *content) Number() uint64 { return c.stored.Number }

func (c *content) Size() int64 { return c.view.Size() }

func (c *content) State() leaf.State { return c.volume.State }

func (c *content) Scheme() leaf.Scheme { return c.volume.Scheme }

func (c *content) ReadAt(p []byte, off int64) error {
	err := c.view.ReadAt(p, off)
	if store.IsDamage(err) {
		return fmt.Errorf("%w: %w", disk.ErrLost, err)
	}
	return err
}

func (c *content) Blocks(first uint64, out []disk.BlockInfo) error {
	return c.view.EachSlot(first, uint64(len(out)), func(blocks []index.Block) {
		for i := range blocks {
			out[i] = disk.BlockInfo{Leaf: blocks[i].Leaf, Class: blocks[i].Class, Stored: blocks[i].Loc}
		}
		out = out[len(blocks):]
	})
}

// successor implements disk.SuccessorFunc.
func (m *Manager) successor(p ident.Point, number uint64, v ident.VolumeID, size int64, state leaf.State) (next ident.Point, nextNumber uint64, err error) {
	points := m.s.Index.Points
	if _, err := points.Lookup(p); !store.IsNoPoint(err) {
		return p, number, err
	}

	next, nextNumber = p, number
	err = points.Numbers(p.Group, func(n uint64, _ bool) error {
		if n <= number || next != p {
			return nil
		}

		rec, err := points.Point(p.Group, n)
		if err != nil {
			return store.IgnoreNoPoint(err)
		}

		h, err := store.NewPoint(rec)
		if err == nil && h.Complete(v) && h.State(v).Size == size && h.State(v).State == state {
			next, nextNumber = rec.Point, n
		}
		return err
	})
	return next, nextNumber, err
}
