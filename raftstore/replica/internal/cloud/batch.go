package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// A batch is full at this size of its packs, which bounds its duration, or at this number of
// frames, which bounds its memory.
const (
	batchBytes  = 64 << 20
	batchFrames = 1 << 14
)

// batch collects the frames of a few packs, so that small packs share objects. It is empty again
// after start.
type batch struct {
	u   *Uploader
	now time.Time
	err error // the failures of all uploads so far

	owners *store.Owners
	frames map[ident.GroupID][]store.Frame
	count  int
	bytes  int64
}

func (b *batch) full() bool { return b.bytes >= batchBytes || b.count >= batchFrames }

// add adds those frames of a closed pack that it is this node's turn to upload. The pack has waited
// since the given time.
func (b *batch) add(no uint32, since time.Time) {
	u, s := b.u, b.u.objects.s
	if !s.PackStore.Closed(no) || s.Index.Packs.Usage(no).Live == 0 {
		return
	}

	if b.owners == nil {
		owners, err := s.Owners()
		if err != nil {
			b.err = cmp.Or(b.err, err)
			return
		}
		b.owners, b.frames = owners, map[ident.GroupID][]store.Frame{}
	}

	b.bytes += s.PackStore.Size(no)
	frames, bad, err := b.owners.Survey(no)
	s.DamagedPacks.Note(no, bad)

	if b.err = errors.Join(b.err, bad, err); err != nil {
		return
	}
	if _, recent := u.seen[no]; recent {
		u.groupsIn[no] = slices.Collect(maps.Keys(frames))
	}

	for id, list := range frames {
		if u.isDue(id, b.now.Sub(since)) {
			b.frames[id] = append(b.frames[id], list...)
			b.count += len(list)
		}
	}
}

// start starts the uploads of the frames. It returns false if further uploads would only run into
// the same timeout.
func (b *batch) start(ctx context.Context) bool {
	groups := b.frames
	*b = batch{u: b.u, now: b.now, err: b.err}
	for id, frames := range groups {
		if damage := b.u.pipeline.add(ctx, id, frames); damage != nil {
			b.err = errors.Join(b.err, fmt.Errorf("group %s: %w", id, damage))
		}
	}
	return !b.u.pipeline.unreachable() && ctx.Err() == nil
}

// upload is like start, and waits for all uploads, including those of earlier calls of start.
func (b *batch) upload(ctx context.Context) bool {
	b.start(ctx)
	err := b.u.pipeline.wait()
	b.err = errors.Join(b.err, err)
	return !isUnreachable(err) && ctx.Err() == nil
}
