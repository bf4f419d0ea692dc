package restoregroup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// UnsentDir returns the directory with the overlays of unsent writes.
func UnsentDir(p *daemon.Process) string { return filepath.Join(p.Config.Data, "unsent") }

// unsentBase returns the point that is closest to the content of a fenced group: its last commit,
// or else the snapshot fallback, or else the newest point.
func unsentBase(ctx context.Context, g *group.Group, fallback string) (*rpc.PointInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	ledger, id := g.Path.Ledger(), g.Path.ID()
	for _, own := range []*ident.Point{ledger.Sent, &ledger.Committed} {
		if own == nil || own.IsZero() {
			continue
		}
		p, err := cluster.FindExactPoint(ctx, g.Cluster.Calls, id, fmt.Sprint(own.End), describe.Point(*own).Digest)
		if err == nil && p.GetVerified() {
			return p, nil
		}
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}
	}

	if fallback != "" {
		return cluster.FindExactPoint(ctx, g.Cluster.Calls, id, fallback, "")
	}
	return cluster.NewestReadablePoint(ctx, g.Cluster.Calls, id)
}

// saveUnsent writes an overlay for each volume that differs from the result of unsentBase. That
// point stays pinned if there is one. A repeated call replaces the same files and the same pin.
func saveUnsent(ctx context.Context, g *group.Group, fallback string) (unsent api.UnsentWrites, _ error) {
	info, err := unsentBase(ctx, g, fallback)
	if err != nil {
		return unsent, err
	}

	base, err := replicate.RetainedPointOf(info)
	if err != nil {
		return unsent, err
	}

	release, err := g.Shared.Pins.Pin(ctx, "failback of group "+g.Name, info.GetPoint())
	if err != nil {
		return unsent, err
	}
	defer release()

	suffix := fmt.Sprintf("-%.8s-%d.qcow2", g.Path.Timeline(), base.Point.End)
	for _, v := range g.Path.Volumes() {
		complete := slices.ContainsFunc(base.Volumes, func(b chain.VolumeState) bool { return b.Volume == v.ID() && !b.Partial })
		if !complete && Stays(g, g.Path.ID(), v) {
			continue
		}

		path := filepath.Join(UnsentDir(g.Proc), v.Name()+suffix)
		n, err := saveDifferences(ctx, g, v, base, path)
		if err != nil {
			return unsent, fmt.Errorf("saving the unsent writes of volume %s: %w", v.Name(), err)
		}

		if n > 0 {
			unsent.Bytes += n
			unsent.Files = append(unsent.Files, path)
		}
	}

	if unsent.Bytes == 0 {
		return unsent, nil
	}

	unsent.Snapshot = cmp.Or(info.GetName(), fmt.Sprint(base.Point.End))
	pin := sha256.Sum256([]byte(g.Path.ID().String() + suffix))
	if err := g.Shared.Pins.ForClones().Pin(ctx, ident.UUID(pin[:16]), base.Point, "the unsent writes of group "+g.Name); err != nil {
		return unsent, apierr.FromCluster(err)
	}

	g.Event("warning", "failback.unsent", fmt.Sprintf("group %s had %s of unsent writes; they are saved as overlays of point %s in %s",
		g.Name, humanize.IBytes(uint64(unsent.Bytes)), unsent.Snapshot, strings.Join(unsent.Files, ", ")))
	return unsent, nil
}

// saveDifferences returns the size of the blocks in which v differs from base. It creates no file
// if there are none.
func saveDifferences(ctx context.Context, g *group.Group, v *intercept.Volume, base replicate.RetainedPoint, path string) (int64, error) {
	o := overlay{size: v.Size()}
	o.read = func(p []byte, off int64) error {
		err := v.Inspect(p, off)
		if errors.As(err, new(*target.MediumError)) { // the group's status reports the damage
			poison.Fill(v.ID(), p)
			return nil
		}
		return cmp.Or(err, ctx.Err())
	}

	there := chain.VolumeState{Volume: v.ID()}
	if i := slices.IndexFunc(base.Volumes, func(b chain.VolumeState) bool { return b.Volume == v.ID() }); i >= 0 {
		there.Size = min(base.Volumes[i].Size, v.Size())
		there.Scheme = base.Volumes[i].Scheme
		o.backing = filepath.Base(path) + ".base"
	}

	local := blocksync.Local{Size: v.Size(), Leaves: blockdiff.Stored(there.Scheme, v.Leaves), DataFrom: v.DataFrom}
	comparison := blocksync.Comparison{Local: local, Confirm: v.Inspect}
	err := g.Remote.Source(base.Point, there, nil).Scan(ctx, comparison, func(b *blocksync.Batch) error {
		for _, block := range b.Blocks {
			if off := block * leaf.BlockSize; b.Differs(block) {
				o.ranges.Add(off, min(leaf.BlockSize, o.size-off))
			}
		}
		return nil
	})
	if err != nil || len(o.ranges) == 0 {
		return 0, err
	}
	if err := g.Proc.Files.MkdirAll(filepath.Dir(path)); err != nil {
		return 0, err
	}

	f, err := durable.Put(g.Proc.Files.FS(), path, path+".new", func(f vfs.File) error { return o.writeTo(f) })
	if err != nil {
		return 0, err
	}
	return o.ranges.Len(), f.Close()
}
