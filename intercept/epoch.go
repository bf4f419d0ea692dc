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

	firstWrite time.Time // see FirstWrite
	firstRound bool      // see InFirstRound
}

// EpochVolume describes one volume at the end of an epoch, whether or not it changed. Deleted
// volumes are omitted.
type EpochVolume struct {
	ID        ident.VolumeID
	Name      string
	Size      int64       // bytes
	OldSize   int64       // size at the last committed point; 0 if the volume did not exist
	BlockSize int         // bytes
	Created   bool        // it did not exist at the last committed point
	HasLeaves bool        // the leaves of all blocks are stored, so a LeafView reads hardly any content
	Partial   bool        // the provider lacks part of the volume even after this epoch; that part reads as zeroes
	Scheme    leaf.Scheme // as Volume.Scheme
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

// describe makes a pinned epoch durable and lists its changes. before is the preceding
// epoch if that is not committed yet, and otherwise nil.
func (o *outbox) describe(epoch, before *Epoch) (*Epoch, error) {
	// The provider must never get a write that a crash could remove from the log.
	if err := o.log.Sync(epoch.end); err != nil {
		o.returnEpoch(epoch)
		return nil, deviceError(err)
	}

	epoch.taken = o.now()
	o.labelRound(epoch)
	hasTurn := o.firstSyncs.any() && o.turn.allowsPiece()
	if err := o.firstSyncs.choosePieces(epoch, before, hasTurn); err != nil {
		o.returnEpoch(epoch)
		return nil, err
	}

	o.stacks.Lock()
	epoch.new.pieces = epoch.pieces
	epoch.firstWrite = o.arrivalLocked(epoch.first)
	o.stacks.Unlock()

	for i := range epoch.after.volumes {
		v, err := o.epochVolume(epoch, &epoch.after.volumes[i])
		if err != nil {
			o.returnEpoch(epoch)
			return nil, err
		}
		epoch.vols = append(epoch.vols, v)
	}

	return epoch, nil
}

// await waits for a sealed, uncommitted epoch and pins it.
func (o *outbox) await(ctx context.Context) (*Epoch, error) {
	for {
		if err := o.log.Err(); err != nil {
			return nil, deviceError(err)
		}

		if changed := o.stacks.next(); o.waitsForTurn(o.ledger.committedEnd()) {
			if err := o.awaitChange(ctx, changed); err != nil {
				return nil, err
			}
			continue
		}

		e, changed, err := o.gather()
		if e != nil || err != nil {
			return e, err
		}

		// If no epoch can end where the interrupted upload did, a later end may be possible.
		if o.stacks.setResumeEnd(0) != 0 {
			continue
		}

		// A first sync has data to send even if no host writes, and needs an epoch to carry it.
		if o.firstSyncs.any() && o.sealer.currentSpan().committedBy(o.ledger.committedEnd()) && o.turn.allowsPiece() {
			if err := o.sealer.sealEmpty(ctx); err != nil {
				return nil, err
			}
			continue
		}

		if err := o.awaitChange(ctx, changed); err != nil {
			return nil, err
		}
	}
}

// awaitChange waits until changed is closed. It fails if ctx ends or the group is closed first.
func (o *outbox) awaitChange(ctx context.Context, changed <-chan struct{}) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-o.done:
		return errors.New("group is being closed")
	case <-changed:
		return nil
	}
}

// gather builds an epoch from the sealed, uncommitted layers, up to the first named point. If it
// returns no epoch, the caller should retry after changed is closed.
//
// An epoch has at most one layer, so gather first merges the layers that wait. A merge takes long,
// and therefore runs without the stacks lock. The destager may take the oldest layer meanwhile. The
// merged layer is then discarded, and the loop starts again.
func (o *outbox) gather() (epoch *Epoch, changed chan struct{}, err error) {
	o.merger.Lock()
	defer o.merger.Unlock()

	end := o.bulkEnd(o.ledger.committedEnd())
	for {
		o.stacks.Lock()
		changed = o.stacks.changed
		run := upTo(o.runLocked(), end)
		unmerged := o.layersToMergeLocked(run)
		if len(unmerged) == 0 {
			epoch, err = o.epochLocked(run)
			o.stacks.Unlock()
			return epoch, changed, err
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

	oldest := run[0]
	newest := run[len(run)-1]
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
	run := o.stacks.runLocked(after)
	skipped := o.stacks.skipped
	rounds := o.stacks.rounds
	o.stacks.Unlock()

	if len(run) == 0 || rounds.resumesAt(run[len(run)-1].end) {
		return 0
	}

	bulk := o.merger.bulkOf(run)
	if len(bulk) >= len(run) {
		return 0
	}

	// The limit is ignored if it falls at a place where no epoch may end.
	last := bulk[len(bulk)-1]
	if last.end > skipped && !o.sealer.currentSpan().splits(last.end) && rounds.mayEnd(last.name, last.end) {
		return last.end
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
	epoch := &Epoch{shadows: o.shadows, first: committed + 1}

	kept := o.shadows.keptPointLocked(o.sealer.currentSpan())
	switch {
	case kept != nil && kept.name == "": // the time of the seal is no longer known
		epoch.end = kept.end
		epoch.sealedAt = o.now()
		epoch.after = kept.table
	case kept != nil:
		epoch.end = kept.end
		epoch.name = kept.name
		epoch.sealedAt = kept.sealedAt
		epoch.after = kept.table
	case len(run) > 0:
		epoch.layer = run[0]
		epoch.end = epoch.layer.end
		epoch.name = epoch.layer.name
		epoch.sealedAt = epoch.layer.sealedAt
		epoch.after = epoch.layer.after
	case bottom.first-1 > committed:
		epoch.end = bottom.first - 1
		epoch.sealedAt = o.now()
		epoch.after = bottom.before
	default:
		return nil, nil
	}

	// No epoch may end inside a span or a round. A shadow without a name is at the end of an epoch
	// that was handed out before, so no round is open there.
	if o.sealer.currentSpan().splits(epoch.end) {
		return nil, nil
	}
	if kept == nil && !o.stacks.rounds.mayEnd(epoch.name, epoch.end) {
		return nil, nil
	}

	before, err := o.shadows.tableAtLocked(committed)
	if err != nil {
		return nil, err
	}
	epoch.before = before
	if epoch.layer != nil {
		epoch.layer.handedOut.Store(true)
	}

	// The pins keep both ends readable until the epoch is released.
	epoch.old = o.content.pinLocked(committed, epoch.before)
	epoch.new = o.content.pinLocked(epoch.end, epoch.after)
	return epoch, nil
}

// epochVolume describes what an epoch changes in one volume.
func (o *outbox) epochVolume(epoch *Epoch, info *checkpoint.Volume) (EpochVolume, error) {
	stored := o.bases.get(info.Number)
	oldSize := epoch.before.size(info.Number)
	oldView := &view{pin: epoch.old, base: stored, size: oldSize}
	newView := &view{pin: epoch.new, base: stored, size: info.Size}
	volume := EpochVolume{
		ID:        info.ID,
		Name:      nameInPoints(info.Name),
		Size:      info.Size,
		OldSize:   oldSize,
		BlockSize: info.BlockSize,
		Created:   epoch.before.find(info.Number) == nil,
		HasLeaves: stored != nil && stored.leaves.Default() == leaf.DefaultZero,
		Partial:   ident.IsIncoming(info.Name) || epoch.partial,
		Old:       oldView,
		New:       newView,
	}

	if stored != nil {
		volume.Scheme = stored.hashing().Scheme
	}

	syncPiece := epoch.pieces[info.Number]
	if syncPiece != nil {
		// During a first sync, both views hide what the provider lacks.
		oldView.unsent = syncPiece.before
		newView.unsent = syncPiece.next

		// If the record of sent ranges is lost, the old content is unknown.
		oldView.unknown = syncPiece.resend
		volume.Compare = syncPiece.resend
	}

	written, err := o.hostWrites(epoch, info, stored, &volume)
	if err != nil {
		return volume, err
	}

	if syncPiece == nil {
		volume.Extents = extentsOf(written)
	} else {
		volume.HostOnly = &EpochVolume{
			ID:      volume.ID,
			Size:    volume.Size,
			Extents: extentsOf(written),
			Old:     &view{pin: epoch.old, base: stored, size: volume.OldSize},
			New:     &view{pin: epoch.new, base: stored, size: volume.Size},
		}

		// A host's write to a range that is still unsent is left to the piece that carries the
		// range.
		written = extent.Merge(written, syncPiece.ranges)
		volume.Extents = visible(extentsOf(written), syncPiece.next)
		volume.Partial = syncPiece.next.Bytes() > 0
	}

	oldView.prefetching(written, volume.Extents)
	newView.prefetching(written, volume.Extents)
	return volume, nil
}

// hostWrites returns the ranges of a volume that hosts wrote during an epoch, and counts their
// bytes in volume. It sets volume.Compare if the record of those ranges is lost.
func (o *outbox) hostWrites(
	epoch *Epoch, info *checkpoint.Volume, stored *base, volume *EpochVolume,
) (*extent.Sealed, error) {
	written := new(extent.Sealed)
	if epoch.layer != nil {
		written = epoch.layer.sealed(info.Number)
		if logged := epoch.layer.volume(info.Number); logged != nil {
			volume.HostBytes = logged.hostBytes.Load()
			volume.PayloadBytes = logged.payload.Load()
		}
	}

	overflowed := o.bases.get(info.Number) != nil && epoch.first <= ident.Seq(o.ledger.baseEnd.Load())
	if !overflowed {
		return written, nil
	}

	// The start of the epoch was destaged before its commit, so only the shadows know its writes.
	destaged, lost, err := o.shadows.dirty(stored, target.Range{Len: info.Size}, info.Size, epoch.first-1, epoch.end)
	if err != nil {
		return nil, fmt.Errorf("volume %q: %w", info.Name, err)
	}
	if lost {
		volume.Compare = true
	} else {
		volume.HostBytes += destaged.Bytes()
	}
	return extent.Merge(written, destaged), nil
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
