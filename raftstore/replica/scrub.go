package replica

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// RebuildIndex makes the snapshot index of a node anew from its store packs and from what a bucket tells, if there is one; no Set may be
// open on opt.Dir. The index that was there is moved to IndexBefore, once the new one is durable: after a call that fails, or is cut
// off, the one or the other is there. When points are left out the packs are kept in StoreBefore too; nothing but who looks after the
// node removes that, and a call refuses to go on beside it unless again says that it is of the same attempt. Dir, FS, Keys and Logger
// of opt count. report is called with the bytes of packs read so far and of all.
func RebuildIndex(ctx context.Context, opt Options, pasts []index.Past, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	opt.fill()
	return store.RebuildIndex(ctx, opt.forStore(), pasts, again, report)
}

// MissingKey returns an error with keys.ErrKey, group and key when one of the newest store packs is encrypted with a key that
// the ring does not have. Damage is passed over: scrub tells of it.
func (s *Set) MissingKey() error { return s.store.MissingKey() }

// Scrub reads every store pack and the whole index of this node, at most bytesPerSecond of packs (0: as fast as it can), and
// names what is damaged and can not be read from another replica either: what can be is stored anew. What a point has
// stopped to need meanwhile is not damage.
func (s *Set) Scrub(ctx context.Context, bytesPerSecond int64) (ScrubReport, error) {
	return s.scrubber.Scrub(ctx, bytesPerSecond, false)
}

// ScrubLocal is Scrub without the objects of the bucket, which are taken as sound: each byte that is read there may cost, and every
// node would read them all.
func (s *Set) ScrubLocal(ctx context.Context, bytesPerSecond int64) (ScrubReport, error) {
	return s.scrubber.Scrub(ctx, bytesPerSecond, true)
}

// Mend takes content for the range of a volume from off on, which somebody else has, and stores those of its blocks anew that this
// node can not read any more, at whatever points, and that have the leaf which the index has for them. Everything else stays
// as it is. off is a multiple of leaf.BlockSize; a last block may be short. It returns how many bytes can be read again, durably,
// and what of the range still can not. Mend may run beside everything else.
func (s *Set) Mend(ctx context.Context, id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []Damage, error) {
	return s.scrubber.RepairFrom(ctx, id, v, off, content)
}
