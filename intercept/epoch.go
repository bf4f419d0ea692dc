package intercept

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Epoch is a sealed interval of the log that is being replicated to the provider. It pins the data
// that its views need until Release is called.
type Epoch struct {
	shadows  *shadows
	first    ident.Seq
	end      ident.Seq
	name     string
	sealedAt time.Time
	layer    *layer // the part that was not destaged when the epoch was taken; nil if none
	before   *table // the volume table at the last committed point
	after    *table // the volume table at the end of the epoch
	old, new *pinnedPoint
	vols     []EpochVolume
	pieces   map[uint32]*piece // first-sync pieces, by volume number
	partial  bool              // it belongs to the first copy of a group with rounds
	staged   bool              // it ends inside a later round
	taken    time.Time

	firstRound bool // see InFirstRound
}

// EpochVolume describes one volume at the end of an epoch, whether or not it changed. Deleted
// volumes are omitted.
type EpochVolume struct {
	ID        ident.VolumeID
	Name      string
	Size      int64 // bytes
	OldSize   int64 // size at the last committed point; 0 if the volume did not exist
	BlockSize int   // bytes
	Created   bool  // it did not exist at the last committed point
	HasLeaves bool  // the leaves of all blocks are stored, so a LeafView reads hardly any content
	Partial   bool  // the provider lacks part of the volume even after this epoch; that part reads as zeroes
	Extents   []Extent
	Old       View  // at the last committed point
	New       View  // at the end of the epoch
	HostBytes int64 // bytes that the host wrote, zeroed or discarded during the epoch

	// PayloadBytes counts the data of the epoch's writes in the log. It excludes discards, zeroing,
	// writes that consist of zeroes, and data that is sent from the base.
	PayloadBytes int64

	// Compare is true if the group has lost its record of what the provider lacks. Extents then
	// covers everything that may differ, and Old may be unreadable. Comparing New with the
	// provider's point gives the actual changes.
	Compare bool

	// HostOnly is nil unless the volume is in its first sync. It then describes the epoch as if the
	// provider had the whole volume: with all writes of the hosts, and without the piece of the
	// first sync. Only its ID, Size, Extents, Old and New are set.
	HostOnly *EpochVolume
}

// Extent is a range that an epoch wrote, with the tag of the last write to it. Extents are sorted
// by Off and do not overlap. Adjacent extents differ in Zero or Tag.
type Extent struct {
	Off, Len int64 // bytes; Len > 0
	Zero     bool  // the range reads as zeroes
	Tag      classify.Tag
}

// First and End return the first and the last sequence number of the epoch.
func (e *Epoch) First() ident.Seq { return e.first }
func (e *Epoch) End() ident.Seq   { return e.end }

// Name returns the name of the point at which the epoch ends, or "" if the point has no name.
func (e *Epoch) Name() string { return e.name }

// SealedAt returns the time at which the epoch was sealed, by the gateway's clock.
func (e *Epoch) SealedAt() time.Time { return e.sealedAt }

// Volumes returns the volumes at the end of the epoch, in the order of their creation. The caller
// must not modify the slice or anything that it refers to.
func (e *Epoch) Volumes() []EpochVolume { return e.vols }

// Release releases the views; later reads through them fail. A committed epoch is not destaged
// until it is released. Requeue releases the epoch itself.
func (e *Epoch) Release() {
	e.old.release()
	e.new.release()
	e.shadows.prune()
}

// appendExtent appends x to list, or extends the last extent if x is adjacent and has the same
// attributes.
func appendExtent(list []Extent, x Extent) []Extent {
	if n := len(list); n > 0 {
		if last := &list[n-1]; last.Off+last.Len == x.Off && last.Zero == x.Zero && last.Tag == x.Tag {
			last.Len += x.Len
			return list
		}
	}
	return append(list, x)
}

// hostBytes returns the number of bytes that hosts wrote during the epoch.
func (e *Epoch) hostBytes() int64 {
	var n int64
	for i := range e.vols {
		n += e.vols[i].HostBytes
	}
	return n
}

// ExpectedBytes returns the epoch's part of Pending.Expected.
func (e *Epoch) ExpectedBytes() int64 {
	if e.layer == nil {
		return 0
	}
	return e.layer.expected()
}

// take waits for the epoch that Next returns.
func (o *outbox) take(ctx context.Context) (*Epoch, error) {
	e, err := o.await(ctx)
	if err != nil {
		return nil, err
	}
	return o.describe(e, nil)
}

// describe makes the pinned epoch e durable and lists its changes. before is the preceding epoch if
// that is not committed yet, and otherwise nil.
func (o *outbox) describe(e, before *Epoch) (*Epoch, error) {
	if err := o.log.Sync(e.end); err != nil {
		o.returnEpoch(e)
		return nil, deviceError(err)
	}

	e.taken = o.now()
	o.labelRound(e)
	if err := o.firstSyncs.choosePieces(e, before); err != nil {
		o.returnEpoch(e)
		return nil, err
	}

	o.stacks.Lock()
	e.new.pieces = e.pieces
	o.stacks.Unlock()

	for i := range e.after.volumes {
		v, err := o.epochVolume(e, &e.after.volumes[i])
		if err != nil {
			o.returnEpoch(e)
			return nil, err
		}
		e.vols = append(e.vols, v)
	}

	return e, nil
}

// await waits for a sealed, uncommitted epoch and pins it.
func (o *outbox) await(ctx context.Context) (*Epoch, error) {
	for {
		if err := o.log.Err(); err != nil {
			return nil, deviceError(err)
		}

		e, changed, err := o.gather()
		if e != nil || err != nil {
			return e, err
		}

		if o.firstSyncs.any() && o.sealer.currentSpan().committedBy(o.ledger.committedEnd()) { // the first sync has data to send even if no host writes
			if err := o.sealer.sealEmpty(ctx); err != nil {
				return nil, err
			}
			continue
		}

		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-o.done:
			return nil, errors.New("group is being closed")
		case <-changed:
		}
	}
}

// gather builds an epoch from the sealed, uncommitted layers, up to the first named point. If it
// returns no epoch, the caller should retry after changed is closed.
//
// An epoch has at most one layer, so gather first merges the layers that wait. A merge takes long,
// and therefore runs without the stacks lock. The destager may take the oldest layer meanwhile. The
// merged layer is then discarded, and the loop starts again.
func (o *outbox) gather() (e *Epoch, changed chan struct{}, err error) {
	o.merger.Lock()
	defer o.merger.Unlock()

	end := o.bulkEnd(o.ledger.committedEnd())
	for {
		o.stacks.Lock()
		changed = o.stacks.changed
		run := upTo(o.runLocked(), end)
		unmerged := o.layersToMergeLocked(run)
		if len(unmerged) == 0 {
			e, err = o.epochLocked(run)
			o.stacks.Unlock()
			return e, changed, err
		}
		o.stacks.Unlock()
		o.stacks.replace(unmerged, mergeLayers(unmerged))
	}
}

// layersToMergeLocked returns the layers of run that must become one before the next epoch is
// built, or nil.
func (o *outbox) layersToMergeLocked(run []*layer) []*layer {
	if len(run) <= 1 {
		return nil
	}

	oldest, newest := run[0], run[len(run)-1]
	span := o.sealer.currentSpan()
	endsInsideRound := !o.stacks.rounds.mayEnd(oldest.name, oldest.end)
	switch {
	case oldest.busy && endsInsideRound && len(run) > 2:
		// The destager has the oldest layer, and no epoch may end with that layer. The other layers
		// are merged now, because the destager could otherwise stay one layer ahead for as long as
		// the log overflows.
		return run[1:]
	case oldest.busy:
		// A layer that is being destaged cannot be merged. It becomes an epoch by itself, if an
		// epoch may end there.
		return nil
	case o.shadows.keptPointLocked(span) != nil:
		// The epoch must end at a point that has overflowed to the bases, so it contains none of
		// these layers.
		return nil
	case span.splits(newest.end):
		// The merged layer would end inside the span, where no epoch may end. The layers before the
		// span could then not be sent.
		return nil
	default:
		// Merged layers send a block only once, however often hosts have written it.
		return run
	}
}

// bulkEnd returns the position at which the epoch that follows after must end to limit its large
// data, or 0 if it can include all sealed layers. The merger must be locked.
func (o *outbox) bulkEnd(after ident.Seq) ident.Seq {
	o.stacks.Lock()
	run, skipped, rounds := o.stacks.runLocked(after), o.stacks.skipped, o.stacks.rounds
	o.stacks.Unlock()
	if bulk := o.merger.bulkOf(run); len(bulk) < len(run) {
		if l := bulk[len(bulk)-1]; l.end > skipped && !o.sealer.currentSpan().splits(l.end) && rounds.mayEnd(l.name, l.end) {
			return l.end
		}
	}
	return 0
}

// upTo returns the prefix of run through the layer that ends at end, or all of run if there is no
// such layer.
func upTo(run []*layer, end ident.Seq) []*layer {
	if i := slices.IndexFunc(run, func(l *layer) bool { return l.end == end }); i >= 0 {
		return run[:i+1]
	}
	return run
}

// epochLocked pins the epoch that starts after the last commit, or returns nil if there is none.
// The epoch ends at the first of these that exists: a point that a shadow preserves, the end of the
// first layer of run, or, after an overflow, the position of the base.
func (o *outbox) epochLocked(run []*layer) (*Epoch, error) {
	committed := o.ledger.committedEnd()
	bottom := o.stacks.current.Load().layers[0]
	e := &Epoch{shadows: o.shadows, first: committed + 1}
	s := o.shadows.keptPointLocked(o.sealer.currentSpan())
	switch {
	case s != nil && s.name == "": // the time of the seal is no longer known
		e.end, e.sealedAt, e.after = s.end, o.now(), s.table
	case s != nil:
		e.end, e.name, e.sealedAt, e.after = s.end, s.name, s.sealedAt, s.table
	case len(run) > 0:
		e.layer = run[0]
		e.end, e.name, e.sealedAt, e.after = e.layer.end, e.layer.name, e.layer.sealedAt, e.layer.after
	case bottom.first-1 > committed:
		e.end, e.sealedAt, e.after = bottom.first-1, o.now(), bottom.before
	default:
		return nil, nil
	}

	// A shadow without a name is at the end of an epoch that was handed out before, so no round is
	// open there.
	if o.sealer.currentSpan().splits(e.end) || s == nil && !o.stacks.rounds.mayEnd(e.name, e.end) {
		return nil, nil
	}

	var err error
	if e.before, err = o.shadows.tableAtLocked(committed); err != nil {
		return nil, err
	}
	if e.layer != nil {
		e.layer.handedOut.Store(true)
	}

	e.old, e.new = o.content.pinLocked(committed, e.before), o.content.pinLocked(e.end, e.after)
	return e, nil
}

func (o *outbox) epochVolume(e *Epoch, info *checkpoint.Volume) (EpochVolume, error) {
	b := o.bases.get(info.Number)
	v := EpochVolume{
		ID:        info.ID,
		Name:      nameInPoints(info.Name),
		Size:      info.Size,
		OldSize:   e.before.size(info.Number),
		BlockSize: info.BlockSize,
		Created:   e.before.find(info.Number) == nil,
		HasLeaves: b != nil && b.leaves.Default() == leaf.DefaultZero,
		Partial:   ident.IsIncoming(info.Name) || e.partial,
		Old:       &view{pin: e.old, base: b, size: e.before.size(info.Number)},
		New:       &view{pin: e.new, base: b, size: info.Size},
	}

	pc := e.pieces[info.Number]
	if pc != nil {
		v.Old.(*view).unsent, v.New.(*view).unsent = pc.before, pc.next
		v.Old.(*view).unknown, v.Compare = pc.resend, pc.resend
	}

	written := new(extent.Sealed)
	if e.layer != nil {
		written = e.layer.sealed(info.Number)
		if w := e.layer.volume(info.Number); w != nil {
			v.HostBytes = w.hostBytes.Load()
			v.PayloadBytes = w.payload.Load()
		}
	}

	if o.bases.get(info.Number) != nil && e.first <= ident.Seq(o.ledger.baseEnd.Load()) {
		passed, lost, err := o.shadows.dirty(b, target.Range{Len: info.Size}, info.Size, e.first-1, e.end)
		if err != nil {
			return v, fmt.Errorf("volume %q: %w", info.Name, err)
		}
		if v.Compare = v.Compare || lost; !lost {
			v.HostBytes += passed.Bytes()
		}
		written = extent.Merge(written, passed)
	}

	if pc != nil {
		v.HostOnly = &EpochVolume{
			ID:      v.ID,
			Size:    v.Size,
			Extents: extentsOf(written),
			Old:     &view{pin: e.old, base: b, size: v.OldSize},
			New:     &view{pin: e.new, base: b, size: v.Size},
		}
		written = extent.Merge(written, pc.ranges)
	}

	v.Extents = extentsOf(written)
	if pc != nil {
		v.Extents, v.Partial = visible(v.Extents, pc.next), pc.next.Bytes() > 0
	}

	v.Old.(*view).prefetching(written, v.Extents)
	v.New.(*view).prefetching(written, v.Extents)
	return v, nil
}

func extentsOf(written *extent.Sealed) (list []Extent) {
	for x := range written.All() {
		list = appendExtent(list, Extent{
			Off:  x.Off,
			Len:  int64(x.Len),
			Zero: x.Zero() && x.Pos != 0,
			Tag:  classify.Tag(x.Tag),
		})
	}
	return list
}
