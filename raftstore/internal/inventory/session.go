package inventory

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// WithSession returns the command that grants a session and records what that means for the group's
// machine. It recognizes each case by the shape of the request r, so the rules also hold for
// gateways of earlier releases. The error is rpc.ErrOwned if the session would make a second live
// copy.
func WithSession(s *meta.State, open *meta.OpenSession, r *rpc.OpenSessionRequest, caller meta.Subject, now time.Time) (meta.Command, error) {
	g, err := s.Group(open.Group)
	if s.Retired(open.Group) && (open.Takeover || r.GetReplace()) {
		return nil, rights.Retired(g)
	}
	if err != nil || s.Level() < meta.LevelInventory || g.Gateway == open.Gateway || !open.Takeover {
		return open, nil
	}

	old, next := s.MachineRecord(g.ID), new(rpc.MachineRecord)
	proto.Merge(next, old)
	next.Protector = ""

	place := &rpc.MachinePlace{Since: max(now.UnixNano(), old.GetLive().GetSince()+1), Term: g.Term + 1}
	undoes := rights.SameSite(s, next.GetHome().GetGateway(), open.GatewayName) || open.GatewayName == g.GatewayName && s.HasNoWriter(g.ID)
	switch restore := r.GetReplace() && !r.GetApart(); {
	case open.Gateway == chain.FailedOver(g.ID):
		if caller.Role == rights.Node {
			place.Node = caller.Name
		}
		moved := old.GetLive().GetCutover() && g.GatewayName != old.GetHome().GetGateway() // it will return to its new host
		served := old.GetLive().GetGateway() == g.GatewayName
		next.Live = place
		if (next.Kind == "" && !served) || moved {
			next.Home = &rpc.MachineHome{Gateway: g.GatewayName}
		}
	case old == nil, chain.HandedOver(g.Head, open.Gateway):
		return open, nil
	case open.GatewayName == g.GatewayName && !r.GetReplace() && bytes.Equal(r.GetHolder(), g.Gateway[:]) && r.GetTerm() == 0 && !s.HasNoWriter(g.ID):
		next.Live = cutoverPlace(s, g, place)
		if next.Kind == "" && next.GetHome().GetGateway() != g.GatewayName {
			next.Home = &rpc.MachineHome{Gateway: g.GatewayName}
		}
	case next.Live.GetGateway() == open.GatewayName:
		// A node has chosen this gateway to serve the volumes until they return home.
	case len(r.GetImages()) > 0 && next.Kind == "" && g.Gateway == chain.FailedOver(g.ID) && next.Live != nil &&
		!rights.SameSite(s, next.GetHome().GetGateway(), open.GatewayName):
		// An operator has done the same with a restore.
		next.Live.Gateway = open.GatewayName
		next.Home = &rpc.MachineHome{Gateway: next.GetHome().GetGateway(), Group: cmp.Or(next.GetHome().GetGroup(), g.Name)}
	case len(r.GetImages()) > 0: // the machine's disks become the gateway's volumes, which it attaches from now on
		next.Kind, next.Live, next.Writer, next.Home = "", nil, nil, &rpc.MachineHome{Gateway: open.GatewayName}
	case next.Live.GetGateway() != "":
		next.Live = nil
	case next.Live == nil, !undoes, restore && next.Kind != "":
		// The machine stays where it is. A copy that is restored for a protector does not run.
	case next.Live.GetRunning() && !restore:
		return nil, fmt.Errorf("%w: machine %s is running at node %s", rpc.ErrOwned, next.Name, next.Live.GetNode())
	default:
		next.Live = nil
	}

	cmd, err := change(s, g, next, len(r.GetImages()) == 0, now)
	if err != nil {
		return nil, err
	}

	cmd.Session = open
	return cmd, nil
}

// cutoverPlace completes the place of a cutover with the standby disks that it is about to detach.
func cutoverPlace(s *meta.State, g meta.Group, place *rpc.MachinePlace) *rpc.MachinePlace {
	place.Cutover = true
	place.Point = &rpc.StartPoint{
		Timeline: g.Head.Timeline.String(),
		End:      uint64(g.Head.End),
		Digest:   g.Head.Digest.String(),
		Time:     s.PointsOf(g.ID).Head().Time,
	}

	for _, d := range s.Disks.All() {
		if d.Group == g.ID {
			place.Node = d.Node
			place.Disks = append(place.Disks, &rpc.MachineDisk{
				Volume: d.VolumeName,
				Kind:   d.Kind,
				Path:   d.Place,
				Node:   d.Node,
			})
		}
	}

	return place
}
