package replicate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// DamageAdvice tells an operator how to respond to Status.Damage.
var DamageAdvice = shell.Step("check that the gateway's disk and any adopted disks are online. Replication continues when the range can be read again, "+
	"or a host has overwritten or discarded it. To list all such ranges, run", "weir scrub")

// damaged reports whether err means that the gateway's copy of some content is damaged.
func damaged(err error) bool { return errors.As(err, new(*target.MediumError)) }

// fallbackView is a view of an epoch's volume that falls back to the provider's previous point
// where the gateway's copy is damaged. Packaging reads the content that a write replaces, so
// without it a write to a single damaged block would stop replication. Damaged content that the
// provider does not have is replaced by poison. Content that a shadow has given up is read from the
// provider in the same way, but is never replaced by poison.
type fallbackView struct {
	intercept.View
	codec.Sparse
	intercept.Salvager
	previous  *PointView
	written   []intercept.Extent // ranges written since the previous point; only the gateway has them
	logDamage func(damage error)
}

// withFallbacks returns volumes with their views wrapped in fallbackViews that fall back to the
// point previous.
func (s *Shipper) withFallbacks(ctx context.Context, volumes []intercept.EpochVolume, previous ident.Point) []intercept.EpochVolume {
	if s.opt.Content == nil || s.overwriting != nil {
		return volumes
	}

	volumes = slices.Clone(volumes)
	for i := range volumes {
		v := &volumes[i]
		remote, once := &PointView{ctx, s.opt.Content, previous, v.ID, v.OldSize, v.Scheme}, new(sync.Once)
		tell := func(damage error) {
			if errors.Is(damage, intercept.ErrGivenUp) {
				return
			}
			once.Do(func() {
				s.opt.Logger.Error("the gateway's copy of a volume is damaged; the provider's is used for replication",
					"group", s.opt.GroupName, "volume", v.Name, "err", damage)
			})
		}

		local := v.Old
		v.Old = &fallbackView{v.Old, v.Old.(codec.Sparse), nil, remote, nil, tell}
		v.New = &fallbackView{v.New, v.New.(codec.Sparse), v.New.(intercept.Salvager), remote, v.Extents, tell}

		if !s.resync.oldLost && (v.Compare || s.comparisonDue(v.ID, previous)) {
			s.narrow(ctx, v, remote)
		} else if old, ok := local.(intercept.LeafView); ok && !v.Compare && old.LacksContent() {
			v.Old = newGivenUpOld(remote, old)
		}
	}

	return volumes
}

// narrow replaces the extents of a volume with the blocks that differ from previous. After a
// failure it leaves v unchanged. If the list of changes was lost, that is still correct but sends
// everything.
func (s *Shipper) narrow(ctx context.Context, v *intercept.EpochVolume, previous *PointView) (ok bool) {
	extents, _, err := s.differences(ctx, v, previous.source(), blocksync.Stored)
	if err != nil {
		s.opt.Logger.Warn("a volume cannot be compared with the provider; all blocks that may have changed are sent", "group", s.opt.GroupName, "volume", v.Name, "err", err)
		return false
	}
	v.Extents, v.Old = extents, oldView{previous}
	return true
}

func (v *fallbackView) ReadAt(p []byte, off int64) error {
	damage := v.View.ReadAt(p, off)
	if damage == nil || !damaged(damage) {
		return damage
	}
	return poison.InSectors(p, off, func(p []byte, off int64) error { return v.readAround(p, off, damage) })
}

// readAround fills p, which consists of whole sectors, with the previous content and the writes
// since.
func (v *fallbackView) readAround(p []byte, off int64, damage error) error {
	if err := v.previous.ReadAt(p, off); errors.Is(err, rpc.ErrDamaged) {
		return v.readDamagedTwice(p, off)
	} else if err != nil {
		// Do not wrap the errors. The point may not be committed yet, and the provider's error
		// about it must not be mistaken for an error of the session.
		return fmt.Errorf("%s, and the provider's copy is unavailable: %s", damage.Error(), err.Error())
	}

	end := off + int64(len(p))
	first := sort.Search(len(v.written), func(i int) bool { return v.written[i].Off+v.written[i].Len > off })
	for _, x := range v.written[first:] {
		from, to := max(x.Off, off), min(x.Off+x.Len, end)
		if from >= end {
			break
		}

		err := v.View.ReadAt(p[from-off:to-off], from)
		if damaged(err) {
			from, to = from/poison.SectorBytes*poison.SectorBytes, (to+poison.SectorBytes-1)/poison.SectorBytes*poison.SectorBytes
			err = v.Salvage(p[from-off:to-off], from)
		}

		if err != nil {
			return err
		}
	}

	v.logDamage(damage)
	return nil
}

// readDamagedTwice fills p, in which both the gateway and the provider have damage. They may have
// lost different blocks.
func (v *fallbackView) readDamagedTwice(p []byte, off int64) error {
	first := int(leaf.BlockSize - off%leaf.BlockSize)
	switch {
	case first >= len(p) && v.Salvager != nil:
		return v.Salvage(p, off)
	case first >= len(p):
		return fmt.Errorf("%w: %d bytes at %d", errOldLost, len(p), off)
	}

	for n := first; len(p) > 0; n = min(len(p), leaf.BlockSize) {
		if err := v.ReadAt(p[:n], off); err != nil {
			return err
		}
		p, off = p[n:], off+int64(n)
	}

	return nil
}
