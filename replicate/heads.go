package replicate

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Head describes the newest point of a group and the gateway that owns the group.
type Head struct {
	Point   ident.Point // zero: there is none
	Time    time.Time   // of Point
	Volumes []chain.VolumeState
	Gateway ident.UUID // the owner; zero if the provider does not report it
	Name    string     // the owner's name

	// Readable is the newest point that can be read, if the provider cannot ingest Point. Otherwise
	// it is zero.
	Readable RetainedPoint
	// Stall is why the provider cannot ingest Point at present. It is empty if the provider can, or
	// if the cause is damage.
	Stall string
}

// HandedOver reports whether the last owner handed the group over, with all of its writes included
// in h.Point.
func (h Head) HandedOver() bool { return chain.HandedOver(h.Point, h.Gateway) }

// RetainedPoint is a point that the provider keeps, with its volumes.
type RetainedPoint struct {
	Point   ident.Point
	Volumes []chain.VolumeState
}

// RetainedPointOf converts the provider's description of a point to a RetainedPoint.
func RetainedPointOf(m *rpc.PointInfo) (k RetainedPoint, err error) {
	if k.Point, err = rpc.ToPoint(m.GetPoint()); err == nil {
		k.Volumes, err = toVolumes(m.GetVolumes())
	}
	return k, err
}

// Head returns the newest point of a group, or rpc.ErrUnknown if the cluster does not know the
// group.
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
		if s := g.Obstacle(); err == nil && s.GetBase() != nil {
			h.Readable, err = RetainedPointOf(&rpc.PointInfo{Point: s.GetBase(), Volumes: s.GetVolumes()})
		}
		if s := g.GetStalled(); s != nil {
			h.Stall = s.StallCause()
		}
		return h, err
	}

	return Head{}, fmt.Errorf("%w: group %s", rpc.ErrUnknown, group)
}
