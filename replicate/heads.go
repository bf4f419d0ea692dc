package replicate

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Head describes the newest point of a group and the gateway that owns the group.
type Head struct {
	Point   ident.Point // zero: there is none
	Time    time.Time   // of Point
	Volumes []chain.VolumeState
	Gateway ident.UUID // the owner; zero if the provider does not report it
	Name    string     // the owner's name

	// Readable is the newest point that can be read, if damage at the provider makes Point unreadable. Otherwise it is zero.
	Readable RetainedPoint
}

// HandedOver reports whether the last owner handed the group over, with all of its writes included in h.Point.
func (h Head) HandedOver() bool { return chain.HandedOver(h.Point, h.Gateway) }

// Changes lists the differences between two points.
type Changes interface {
	// Changes returns byte ranges, in address order, that cover all differences between the points since and p in [off,
	// end) of a volume. It chooses end, which is at most the size of the volume.
	Changes(ctx context.Context, since, p ident.Point, v ident.VolumeID, off int64) (ranges []target.Range, end int64, err error)
}

var _ Changes = (*Remote)(nil)

// Head returns the newest point of a group, or rpc.ErrUnknown if the cluster does not know the group.
func (r *Remote) Head(ctx context.Context, group ident.GroupID) (Head, error) {
	st, err := r.calls.Status(ctx, &rpc.StatusRequest{Only: group.UUID[:]})
	if err != nil {
		return Head{}, fmt.Errorf("asking for group %s: %w", group, err)
	}
	for _, g := range st.GetGroups() {
		if id, err := rpc.ToUUID(g.GetGroup()); err != nil || id != group.UUID {
			continue
		}
		h := Head{Name: g.GetGatewayName(), Time: time.Unix(0, g.GetHeadTime())}
		if len(g.GetGateway()) > 0 {
			if h.Gateway, err = rpc.ToUUID(g.GetGateway()); err != nil {
				return h, fmt.Errorf("gateway of group %s: %w", group, err)
			}
		}
		if h.Point, err = rpc.ToPoint(g.GetHead()); err == nil {
			h.Volumes, err = toVolumes(g.GetVolumes())
		}
		if s := g.GetStuck(); err == nil && s.GetKnown() >= g.GetNumber() && s.GetNumber() < g.GetNumber() && s.GetBase() != nil {
			h.Readable, err = RetainedPointOf(&rpc.PointInfo{Point: s.GetBase(), Volumes: s.GetVolumes()})
		}
		return h, err
	}
	return Head{}, fmt.Errorf("%w: group %s", rpc.ErrUnknown, group)
}

// Changes implements Changes.
func (r *Remote) Changes(ctx context.Context, since, p ident.Point, v ident.VolumeID, off int64) ([]target.Range, int64, error) {
	reply, err := r.calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{Point: rpc.FromPoint(p), Since: rpc.FromPoint(since), Volume: v.UUID[:], Offset: off})
	if err != nil {
		return nil, 0, fmt.Errorf("changes of volume %s since %s: %w", v, since, err)
	}
	if at, err := rpc.ToPoint(reply.GetSince()); err != nil || at != since { // an older node ignores Since
		return nil, 0, fmt.Errorf("%w: changes of volume %s came since %s, not %s", rpc.ErrUnknown, v, at, since)
	}
	var out []target.Range
	end := reply.GetEnd()
	for _, c := range reply.GetChunks() {
		out = append(out, target.Range{Off: c.GetOffset(), Len: c.GetLength()})
	}
	if reply.GetOmitted() > 0 && len(out) > 0 {
		last := out[len(out)-1]
		end = last.Off + last.Len
	}
	return out, end, nil
}
