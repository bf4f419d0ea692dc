package verify

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

const (
	verifyBlocks = 1024 // maximum length of a listed range: 4 MiB
	verifyPasses = 5    // maximum number of passes over ranges that hosts are writing
	verifyRanges = 1024 // maximum number of differing ranges listed
)

// Verifier waits until the provider and the standby disks have what hosts wrote, and compares their
// content with the gateway's. It has no state.
type Verifier struct {
	cluster *cluster.Client
	groups  Groups
	alerts  Alerts
}

// Alerts raises or clears the alert for a volume that differs between gateway and provider.
type Alerts interface {
	Verified(api.VerifyVolume)
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	AwaitDisksReassigned(ctx context.Context, v *intercept.Volume) error
	Up() error
	Volume(name string) (*group.Group, *intercept.Volume, error)
	WrapError(group string, err error) error
}

// New returns a Verifier that passes its results to alerts.
func New(c *cluster.Client, groups Groups, alerts Alerts) *Verifier {
	return &Verifier{cluster: c, groups: groups, alerts: alerts}
}

// Verify implements admin.Verifier. It commits a point, compares block hashes that gateway and
// provider compute from their own data, and verifies each disk against its point. A range that a
// host writes meanwhile is compared again after the next commit. Without a volume, it leaves out
// the groups that were cut over or failed over, and continues after a group has failed.
func (s *Verifier) Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error) {
	work := newScheduler(report)
	if volume != "" {
		g, v, err := s.groups.Volume(volume)
		if err != nil {
			return merge(), err
		}
		return s.verifyGroup(ctx, work, g, []*intercept.Volume{v})
	}

	if err := s.groups.Up(); err != nil {
		return api.VerifyResult{}, err
	}

	entries := s.groups.All()
	results, errs := make([]api.VerifyResult, len(entries)), make([]error, len(entries))
	var isHopeless atomic.Bool // one group has failed, and no other one would succeed
	var verifying errgroup.Group
	verifying.SetLimit(parallelVolumes)

	for i, entry := range entries {
		verifying.Go(func() error {
			if isHopeless.Load() {
				return nil
			}

			var err error
			if results[i], err = s.verifyEntry(ctx, work, entry, len(entries) == 1); err == nil {
				return nil
			}

			results[i].Equal = false
			concernsAll := ctx.Err() != nil || s.cluster.Outage().Unreached()
			if !concernsAll || !isHopeless.Swap(true) {
				errs[i] = s.groups.WrapError(entry.Name, err)
			}
			return nil
		})
	}

	_ = verifying.Wait() // the errors are in errs
	return merge(results...), partial.Join(errs...)
}

// verifyEntry verifies all volumes of a group. It skips a group that has moved or is empty, unless
// that is the only one.
func (s *Verifier) verifyEntry(ctx context.Context, work *scheduler, entry *group.Entry,
	isOnly bool) (api.VerifyResult, error) {
	g, err := entry.Serving()
	if err != nil {
		return merge(), err
	}

	hasNothing := g.DescribeRelocation() != nil || len(g.Path.Volumes()) == 0
	if hasNothing && !isOnly {
		return merge(), nil
	}
	return s.verifyGroup(ctx, work, g, g.Path.Volumes())
}

// merge joins results in their order.
func merge(results ...api.VerifyResult) api.VerifyResult {
	all := api.VerifyResult{Equal: true}
	for _, r := range results {
		all.Equal = all.Equal && r.Equal
		all.Machines = append(all.Machines, r.Machines...)
		all.Volumes = append(all.Volumes, r.Volumes...)
		all.Disks = append(all.Disks, r.Disks...)
	}
	return all
}

// verifyGroup verifies the given volumes of a group and their disks. After an error, it returns the
// results so far.
func (s *Verifier) verifyGroup(ctx context.Context, work *scheduler, g *group.Group,
	volumes []*intercept.Volume) (api.VerifyResult, error) {
	if err := s.comparable(ctx, g.Path.ID()); err != nil {
		return merge(), err
	}
	if err := g.CheckFirstSync(volumes...); err != nil {
		return merge(), err
	}

	machine, err := verifyMachine(ctx, work, g, volumes) // first, because this also replaces lost blocks
	if err != nil {
		return machine, err
	}

	results := slices.Repeat([]api.VerifyResult{merge()}, len(volumes))
	verifying, ctx := errgroup.WithContext(ctx)
	verifying.SetLimit(parallelVolumes)
	for i, v := range volumes {
		verifying.Go(func() error {
			return work.run(ctx, 1, func(report func(api.Progress)) error {
				return s.verifyCopies(ctx, g, v, &results[i], report)
			})
		})
	}

	err = verifying.Wait()
	return merge(machine, merge(results...)), err
}

// verifyMachine compares a protected machine with its copy. That loads the machine's own storage, so
// nothing else is verified meanwhile.
func verifyMachine(ctx context.Context, work *scheduler, g *group.Group,
	volumes []*intercept.Volume) (api.VerifyResult, error) {
	out, p := merge(), g.Protector()
	if p == nil {
		return out, nil
	}

	err := work.run(ctx, parallelVolumes, func(report func(api.Progress)) error {
		if m := p.Verify(ctx, volumes, report); m != nil {
			out.Machines = append(out.Machines, *m)
			out.Equal = m.Suspect == nil && !m.Damaged // a machine that cannot be read is no difference
		}
		return nil
	})
	return out, err
}

// verifyCopies verifies one volume and its disks, and adds the results to out.
func (s *Verifier) verifyCopies(ctx context.Context, g *group.Group, v *intercept.Volume, out *api.VerifyResult,
	report func(api.Progress)) error {
	x := &verification{
		path:        g.Path,
		conn:        s.cluster.Conn,
		calls:       s.cluster.Calls,
		sealedPoint: g.SealAndCommit,
		holdSealed:  g.HoldSealed,
	}

	r, err := x.verifyVolume(ctx, v, report)
	if err != nil {
		return err
	}

	out.Volumes = append(out.Volumes, r)
	out.Equal = out.Equal && r.Equal
	s.alerts.Verified(r)
	return s.verifyDisks(ctx, g, v.ID(), out, report)
}

// comparable returns an error if the provider cannot ingest the group's points, because a
// comparison would then wait forever.
func (s *Verifier) comparable(ctx context.Context, group ident.GroupID) error {
	c, err := s.cluster.Up()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	st, err := c.Calls.Status(ctx, &rpc.StatusRequest{Only: group.UUID[:]})
	if err != nil {
		return apierr.FromCluster(err)
	}
	return stuck(st, group)
}

// stuck returns the ingest error of a group in a single-node cluster. It returns nil if there is
// none, or if another node could ingest the point.
func stuck(st *rpc.StatusReply, group ident.GroupID) error {
	for _, g := range st.GetGroups() {
		if why := g.GetIngestError(); why != "" && len(st.GetNodes()) == 1 && describe.UUID(g.GetGroup()) == group.String() {
			return fmt.Errorf("%w: the provider does not ingest the newest point: %s", api.ErrUnavailable, why)
		}
	}
	return nil
}

func (s *Verifier) verifyDisks(ctx context.Context, g *group.Group, v ident.VolumeID, out *api.VerifyResult, report func(api.Progress)) error {
	disks, err := g.DisksOf(ctx, v)
	if err != nil {
		return err
	}

	for _, d := range disks {
		r, err := s.cluster.VerifyDisk(ctx, d, report)
		if err != nil {
			return fmt.Errorf("disk %s: %w", d.Place, err)
		}
		out.Disks = append(out.Disks, r)
		out.Equal = out.Equal && r.Equal
	}

	return nil
}

// verification compares the volumes of one group with its newest point.
type verification struct {
	path        *intercept.Group
	conn        *rpc.Client
	calls       rpc.ProviderClient
	sealedPoint func(context.Context) (ident.Point, error)
	holdSealed  func(context.Context) (release func(), err error)
}

// verifyVolume compares one volume with the newest point.
func (g *verification) verifyVolume(ctx context.Context, v *intercept.Volume, report func(api.Progress)) (api.VerifyVolume, error) {
	out := api.VerifyVolume{Volume: v.Name()}
	var suspects []leaf.Run
	var point ident.Point
	for pass := range verifyPasses {
		if pass == 1 { // in the copy of a machine, an open round explains a difference
			release, err := g.holdSealed(ctx)
			if err != nil {
				return out, err
			}
			defer release()
		}

		var err error
		if point, err = g.sealedPoint(ctx); err != nil {
			return out, err
		}

		out.Point = describe.Point(point)
		if pass == 0 {
			if err := g.compareStates(ctx, v, point, &out); err != nil {
				return out, err
			}
		}

		g.refreshLeaves(ctx, v, point)
		next, err := g.differing(ctx, v, point, suspects, &out, report)
		if err != nil {
			return out, err
		}

		suspects = next
		if len(suspects) == 0 {
			break
		}
	}

	for i, r := range suspects {
		if i == verifyRanges {
			break
		}
		out.Differ = append(out.Differ, api.Range{Off: int64(r.First) * leaf.BlockSize, Len: int64(r.Count) * leaf.BlockSize})
	}

	out.Equal = len(suspects) == 0 && out.Error == ""
	err := g.judge(v, point, &out)
	return out, err
}

// compareStates compares the state hashes that both sides keep for a point.
func (g *verification) compareStates(ctx context.Context, v *intercept.Volume, point ident.Point, out *api.VerifyVolume) error {
	ledger := g.path.Ledger()
	state := ledger.States[v.ID()]
	out.Gateway = state.String()

	id := g.path.ID()
	r, err := g.calls.Points(ctx, &rpc.PointsRequest{
		Group:  id.UUID[:],
		Called: cluster.NewestAt(strconv.FormatUint(uint64(ledger.Committed.End), 10)),
		Paged:  true,
	})
	if err != nil {
		return apierr.FromCluster(err)
	}

	for _, p := range r.GetPoints() {
		at, err := rpc.ToPoint(p.GetPoint())
		if err != nil || at != ledger.Committed {
			continue
		}

		for _, x := range p.GetVolumes() {
			if id := v.ID(); string(x.GetVolume()) != string(id.UUID[:]) {
				continue
			}
			out.Provider = append(out.Provider, fmt.Sprintf("%x", x.GetStateHash()))
			if want := state.Bytes(); string(x.GetStateHash()) != string(want[:]) {
				out.Error = "the commit's state hash differs from the gateway's"
			}
		}
	}

	return nil
}

// differing returns the parts of suspects in which the live volume differs from point. Without
// suspects, it compares the whole volume. A part that is damaged on either side counts as
// differing, and is noted in res.
func (g *verification) differing(ctx context.Context, v *intercept.Volume, point ident.Point, suspects []leaf.Run,
	res *api.VerifyVolume, report func(api.Progress)) (out []leaf.Run, _ error) {
	c := blocksync.Comparison{Mode: blocksync.Computed, Local: blocksync.Local{Size: v.Size(), DataFrom: occupiedFrom(v)}}
	there := chain.VolumeState{Volume: v.ID(), Size: c.Size, Scheme: g.schemeOf(v)}
	own, progress := g.ownLeaves(v, there, res), api.Progress{
		What:  "comparing " + v.Name(),
		Total: c.Size,
		Unit:  "bytes",
	}

	if suspects == nil {
		own = blockdiff.Sparse(own, c.DataFrom)
	} else {
		c.Only = roaring64.New()
		for _, r := range suspects {
			c.Only.AddRange(r.First, r.End())
		}
		progress.Total = int64(c.Only.GetCardinality()) * leaf.BlockSize
	}

	var ownErr error
	c.Leaves = func(_ context.Context, first, count int64) (leaves []leaf.Leaf, _ error) {
		leaves, ownErr = own(ctx, first, count)
		return leaves, ownErr
	}

	err := blocksync.SourceAt(g.conn, point, there, nil).Scan(ctx, c, func(b *blocksync.Batch) error {
		if b.Damage != nil {
			noteDamage(res, "provider", apierr.FromCluster(b.Damage))
		}

		for _, block := range slices.Sorted(slices.Values(slices.Concat(b.Data, b.Zero))) {
			if last := len(out) - 1; last >= 0 && out[last].End() == uint64(block) && out[last].Count < verifyBlocks {
				out[last].Count++
			} else {
				out = append(out, leaf.Run{First: uint64(block), Count: 1})
			}
		}

		progress.Done += b.Bytes
		report(progress)
		return nil
	})
	return out, cmp.Or(ownErr, apierr.FromCluster(err))
}

// occupiedFrom returns a function that finds the next offset at which the leaves or the file of v
// show data.
func occupiedFrom(v *intercept.Volume) func(off, end int64) int64 {
	return func(off, end int64) int64 {
		for step, stop := int64(blockdiff.RunBytesMax), min(end, v.Size()); off < stop; step = min(2*step, 16<<30) {
			extents, err := intercept.Occupied{Volume: v}.Extents(off, min(step, stop-off))
			if err != nil || len(extents) == 0 {
				return off // a read reports the error
			}
			for _, x := range extents {
				if x.Kind == target.Data {
					return x.Off
				}
				off = x.Off + x.Len
			}
		}

		return end
	}
}

// schemeOf returns the scheme in which v is compared. If both sides hash their content, it is keyed
// even before the volume is converted.
func (g *verification) schemeOf(v *intercept.Volume) leaf.Scheme {
	if g.path.LocalCopy() != intercept.FullCopy {
		return v.Scheme()
	}
	return g.path.LeafKey().Scheme()
}

// ownLeaves returns the gateway's side of a comparison with there. Without a local copy, that is
// the stored leaves, which rounds compare with the machine.
func (g *verification) ownLeaves(v *intercept.Volume, there chain.VolumeState, res *api.VerifyVolume) blockdiff.Source {
	if g.path.LocalCopy() != intercept.FullCopy {
		return blockdiff.Stored(there.Scheme, v.Leaves)
	}

	read := func(p []byte, off int64) error { return readMarkingDamage(v, p, off, res) }
	return blockdiff.Hashed(there.Scheme, read, there.Size, make([]byte, blockdiff.RunBytesMax))
}

// refreshLeaves fetches the leaves that a group without a local copy has lost, or that a piece of
// the conversion has made stale. If that fails, the comparison lists their blocks.
func (g *verification) refreshLeaves(ctx context.Context, v *intercept.Volume, point ident.Point) {
	if g.path.LocalCopy() == intercept.FullCopy || !v.LeavesLost() {
		return
	}

	there := replicate.NewPointView(ctx, g.calls, point, v.ID(), v.Size())
	_ = v.RestoreLeaves(point, func(scheme leaf.Scheme, first, count int64) ([]leaf.Leaf, error) {
		return there.In(scheme).Leaves()(ctx, first, count)
	})
}

// noteDamage records in res that one side cannot read some of its content.
func noteDamage(res *api.VerifyVolume, side string, err error) {
	if slices.Contains(res.Damaged, side) {
		return
	}
	if res.Damaged = append(res.Damaged, side); res.Error != "" {
		res.Error += "; "
	}
	res.Error += fmt.Sprintf("the %s's copy is damaged: %v", side, err)
}

// readMarkingDamage fills p from off, which is at a block boundary. Damaged blocks that the read
// could not repair get random content, so that they differ from the provider's. So do blocks that
// were replicated as lost, although both sides have the same poison.
func readMarkingDamage(v *intercept.Volume, p []byte, off int64, res *api.VerifyVolume) error {
	err := poison.Read(v.ID(), v.Inspect, p, off)
	if !errors.As(err, new(*target.MediumError)) {
		return err
	}

	for block := range slices.Chunk(p, leaf.BlockSize) {
		if err := poison.Read(v.ID(), v.Inspect, block, off); errors.As(err, new(*target.MediumError)) {
			noteDamage(res, "gateway", err)
			_, _ = rand.Read(block) // never fails
		} else if err != nil {
			return err
		}
		off += leaf.BlockSize
	}

	return nil
}

// Wait implements admin.Verifier.
func (s *Verifier) Wait(ctx context.Context, volume string, report func(api.Progress)) (api.WaitResult, error) {
	began := time.Now()
	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return api.WaitResult{}, err
	}

	end, err := g.Path.Seal(ctx, "")
	if err != nil {
		return api.WaitResult{}, g.SealError(err)
	}

	point, err := g.AwaitFirstSync(ctx, v, end, func(p api.Progress) {
		if why := g.CommitObstacle(); why != "" {
			p.What += ": " + why
		}
		report(p)
	})
	if err != nil {
		return api.WaitResult{}, err
	}
	if err := cmp.Or(s.groups.AwaitDisksReassigned(ctx, v), g.ConfiguredDisks.Wait(ctx, v.Name(), report)); err != nil {
		return api.WaitResult{}, err
	}

	disks, err := g.AwaitDisks(ctx, point, report, v.ID())
	if v.Handle().Volume() != v { // the volume has moved to another group, with its disks
		return s.Wait(ctx, volume, report)
	}
	if err != nil {
		return api.WaitResult{}, err
	}

	return api.WaitResult{
		Volume:    v.Name(),
		Point:     describe.Point(g.Shipper.Readable(g.PointOrResent(point))),
		Committed: true,
		Disks:     disks,
		Seconds:   time.Since(began).Seconds(),
	}, nil
}
