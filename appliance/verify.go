package appliance

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	verifyBlocks = 1024 // leaves that are compared at once: 4 MiB of content
	verifyPasses = 5    // how often a range that is being written is looked at again
	verifyRanges = 1024 // differing ranges that are listed
)

// verifier waits until the standby side has what hosts wrote, and compares the two. It has no state.
type verifier struct {
	cluster *cluster
	groups  *groupSet
	alerts  verifyAlerts
}

// verifyAlerts raises or clears the alert for a volume that differs between gateway and provider.
type verifyAlerts interface {
	verified(api.VerifyVolume)
}

// newVerifier returns a Verifier that passes its results to alerts.
func newVerifier(c *cluster, groups *groupSet, alerts verifyAlerts) *verifier {
	return &verifier{cluster: c, groups: groups, alerts: alerts}
}

// Verify implements admin.Worker: it seals, waits for the commit, and compares leaves computed from the gateway's bytes
// with leaves computed from the provider's, and each disk with its point. A range that a host writes meanwhile is looked
// at again after the next commit.
func (s *verifier) Verify(ctx context.Context, volume string, report func(api.Progress)) (api.VerifyResult, error) {
	out := api.VerifyResult{Equal: true}
	if volume != "" {
		g, v, err := s.groups.volume(volume)
		if err == nil {
			err = s.verifyGroup(ctx, g, []*intercept.Volume{v}, &out, report)
		}
		return out, err
	}
	if err := s.groups.up(); err != nil {
		return api.VerifyResult{}, err
	}
	entries := s.groups.all()
	for _, entry := range entries {
		g, err := entry.serving()
		if err == nil && (len(entries) == 1 || !g.moved() && len(g.path.Volumes()) > 0) {
			err = s.verifyGroup(ctx, g, g.path.Volumes(), &out, report)
		}
		if err != nil {
			return out, s.groups.blame(entry.name, err)
		}
	}
	return out, nil
}

// verifyGroup adds some volumes of a group, and their disks, to out.
func (s *verifier) verifyGroup(ctx context.Context, g *group, volumes []*intercept.Volume, out *api.VerifyResult, report func(api.Progress)) error {
	if err := s.comparable(ctx, g.path.ID()); err != nil {
		return err
	}
	if err := g.complete(volumes...); err != nil {
		return err
	}
	x := &verification{path: g.path, calls: s.cluster.calls, sealedPoint: g.sealedPoint}
	for _, v := range volumes {
		r, err := x.verifyVolume(ctx, v, report)
		if err != nil {
			return err
		}
		out.Volumes = append(out.Volumes, r)
		out.Equal = out.Equal && r.Equal
		s.alerts.verified(r)
		if err := s.verifyDisks(ctx, g, v.ID(), out, report); err != nil {
			return err
		}
	}
	return nil
}

// comparable returns why the provider can not tell what it holds of a group. Comparing would wait for that without an end.
func (s *verifier) comparable(ctx context.Context, group ident.GroupID) error {
	c, err := s.cluster.up()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	st, err := c.calls.Status(ctx, &rpc.StatusRequest{Only: group.UUID[:]})
	if err != nil {
		return clusterError(err)
	}
	return stuck(st, group)
}

// stuck returns why the only node of a cluster takes in no further point of a group; nil when it does, or another node may.
func stuck(st *rpc.StatusReply, group ident.GroupID) error {
	for _, g := range st.GetGroups() {
		if why := g.GetIngestError(); why != "" && len(st.GetNodes()) == 1 && uuidText(g.GetGroup()) == group.String() {
			return fmt.Errorf("%w: the provider does not take in the newest point: %s", api.ErrUnavailable, why)
		}
	}
	return nil
}

func (s *verifier) verifyDisks(ctx context.Context, g *group, v ident.VolumeID, out *api.VerifyResult, report func(api.Progress)) error {
	disks, err := g.disksOf(ctx, v)
	if err != nil {
		return err
	}
	for _, d := range disks {
		r, err := s.cluster.verifyDisk(ctx, d, report)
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
	calls       rpc.ProviderClient
	sealedPoint func(context.Context) (ident.Point, error)
}

// verifyVolume compares one volume with the head.
func (g *verification) verifyVolume(ctx context.Context, v *intercept.Volume, report func(api.Progress)) (api.VerifyVolume, error) {
	out := api.VerifyVolume{Volume: v.Name()}
	suspects := []leaf.Run{{Count: uint64(blockdiff.Blocks(v.Size()))}}
	for pass := range verifyPasses {
		point, err := g.sealedPoint(ctx)
		if err != nil {
			return out, err
		}
		out.Point = apiPoint(point)
		if pass == 0 {
			if err := g.compareStates(ctx, v, point, &out); err != nil {
				return out, err
			}
		}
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
	return out, nil
}

// compareStates compares the state hashes that both sides keep for a point.
func (g *verification) compareStates(ctx context.Context, v *intercept.Volume, point ident.Point, out *api.VerifyVolume) error {
	ledger := g.path.Ledger()
	state := ledger.States[v.ID()]
	out.Gateway = state.String()
	id := g.path.ID()
	r, err := g.calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Called: newestAt(strconv.FormatUint(uint64(ledger.Committed.End), 10)), Paged: true})
	if err != nil {
		return clusterError(err)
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
				out.Error = "the state hash of the commit is not that of the gateway"
			}
		}
	}
	return nil
}

// differing returns the parts of ranges whose leaves differ between the volume as it is now and point. A part that the
// provider can not read for damage counts as differing; res says so.
func (g *verification) differing(ctx context.Context, v *intercept.Volume, point ident.Point, ranges []leaf.Run,
	res *api.VerifyVolume, report func(api.Progress)) ([]leaf.Run, error) {
	var total, before int64
	for _, r := range ranges {
		total += int64(r.Count)
	}
	var out []leaf.Run
	there := newPointDevice(g.calls, v.Name(), rpc.FromPoint(point), v.ID(), v.Size(), v.BlockSize())
	comparison := blockdiff.Comparison{
		Point: func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
			leaves, err := requestLeaves(ctx, there, first, count, true)
			if errors.Is(err, rpc.ErrDamaged) {
				res.Error = fmt.Sprintf("the provider's copy is damaged: %v", err)
				return nil, blockdiff.ErrUnreadable
			}
			return leaves, err
		},
		Other: blockdiff.Hashed(func(p []byte, off int64) error {
			if err := v.Inspect(p, off); err != nil {
				return fmt.Errorf("volume %s at %d: %w", v.Name(), off, err)
			}
			return nil
		}, v.Size(), make([]byte, verifyBlocks*leaf.BlockSize)),
		BatchBlocks: verifyBlocks,
		Visit: func(first int64, theirs, ours []leaf.Leaf) error {
			for at, run := range blockdiff.Runs(theirs, ours) {
				if last := len(out) - 1; at > 0 && last >= 0 && int64(out[last].End()) == first+at {
					out[last].Count += uint64(len(run))
				} else {
					out = append(out, leaf.Run{First: uint64(first + at), Count: uint64(len(run))})
				}
			}
			return nil
		},
	}
	for _, r := range ranges {
		err := blockdiff.DataRuns(r, verifyBlocks, func(part leaf.Run) error {
			err := comparison.Run(ctx, int64(part.First)*leaf.BlockSize, int64(part.End())*leaf.BlockSize)
			report(api.Progress{What: "comparing " + v.Name(), Done: (before + int64(part.End()) - int64(r.First)) * leaf.BlockSize,
				Total: total * leaf.BlockSize, Unit: "bytes"})
			return err
		}, intercept.Occupied{Volume: v}, there)
		if err != nil {
			return nil, err
		}
		before += int64(r.Count)
		report(api.Progress{What: "comparing " + v.Name(), Done: before * leaf.BlockSize, Total: total * leaf.BlockSize, Unit: "bytes"})
	}
	return out, nil
}
