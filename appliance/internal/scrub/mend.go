package scrub

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
)

// repairBytes is how much content is offered at a time.
const repairBytes = 1 << 20

// repair offers a node this gateway's own content of what it can not read. The node takes what has the leaves that it lacks; what
// stays in the list is gone: points of which neither a replica nor the gateway has the content. failed says that some of it could not
// be offered now, and may be later.
func (s *Scrubber) repair(ctx context.Context, n *api.ScrubNode, report func(api.Progress)) (failed bool) {
	if !s.proc.HasGateway() || len(n.Damages) == 0 {
		return false // volumes are mended when their own gateway has the cluster scrubbed
	}
	damages := n.Damages
	n.Damages = nil
	for len(damages) > 0 {
		d := damages[0]
		g, v, err := s.groups.Volume(d.VolumeID)
		if err != nil {
			n.Damages, damages = append(n.Damages, d), damages[1:]
			continue
		}
		var rest []api.ScrubDamage
		var mine []api.Range
		for _, x := range damages {
			if x.VolumeID == d.VolumeID {
				mine = append(mine, x.Range)
			} else {
				rest = append(rest, x)
			}
		}
		damages = rest
		failed = s.repairVolume(ctx, g, v, n, mergeRanges(mine), report) || failed
	}
	return failed
}

// mergeRanges returns what the ranges cover, ascending and in steps that can be offered.
func mergeRanges(ranges []api.Range) []api.Range {
	slices.SortFunc(ranges, func(a, b api.Range) int { return int(a.Off/4096) - int(b.Off/4096) })
	var out []api.Range
	for _, r := range ranges {
		if k := len(out) - 1; k >= 0 && r.Off <= out[k].Off+out[k].Len {
			out[k].Len = max(out[k].Len, r.Off+r.Len-out[k].Off)
			continue
		}
		out = append(out, r)
	}
	var steps []api.Range
	for _, r := range out {
		for ; r.Len > repairBytes; r.Off, r.Len = r.Off+repairBytes, r.Len-repairBytes {
			steps = append(steps, api.Range{Off: r.Off, Len: repairBytes})
		}
		steps = append(steps, r)
	}
	return steps
}

func (s *Scrubber) repairVolume(ctx context.Context, g *group.Group, v *intercept.Volume, n *api.ScrubNode, steps []api.Range, report func(api.Progress)) (failed bool) {
	for i, r := range steps {
		report(api.Progress{What: "mending node " + n.Node + " from volume " + v.Name(), Unit: "steps", Done: int64(i), Total: int64(len(steps))})
		r.Len = min(r.Len, v.Size()-r.Off)
		if r.Len <= 0 {
			continue
		}
		reply, err := s.repairRange(ctx, g, v, n.Node, r)
		if err != nil {
			n.Damages = append(n.Damages, api.ScrubDamage{Volume: v.Name(), VolumeID: v.ID().String(), Range: r,
				Error: "some of it is damaged, and the gateway could not mend it: " + err.Error()})
			failed = true
			continue
		}
		n.Mended += uint64(reply.GetMended())
		for _, d := range reply.GetDamages() {
			x := scrubDamage(d)
			x.Error += "; no replica and not the gateway has this content any more"
			n.Damages = append(n.Damages, x)
		}
	}
	return failed
}

func (s *Scrubber) repairRange(ctx context.Context, g *group.Group, v *intercept.Volume, node string, r api.Range) (*rpc.MendReply, error) {
	b := make([]byte, r.Len)
	if err := v.Inspect(b, r.Off); err != nil {
		return nil, fmt.Errorf("it can not be read there: %w", err)
	}
	group, volume := g.Path.ID(), v.ID()
	reply, err := rpc.NewPointsClient(s.cluster.Conn).Mend(ctx, &rpc.MendRequest{Node: node, Group: group.UUID[:], Volume: volume.UUID[:],
		Offset: r.Off, Data: b})
	return reply, apierr.FromCluster(err)
}
