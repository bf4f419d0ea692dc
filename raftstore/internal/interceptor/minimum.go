package interceptor

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
)

// refusalInterval limits how often a gateway can cause a Raft entry and an event with the refused
// calls for one group.
const refusalInterval = time.Minute

// withMinimum returns a handler that refuses what the minimum retention forbids, and passes other
// calls to next.
func (g *Gate) withMinimum(c rights.Call, next grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		retained := consensus.View(g.raft, func(s *meta.State) *rights.Retained { return rights.CheckMinimum(s, c) })
		if retained == nil {
			return next(ctx, req)
		}
		if retained.Action != "" {
			g.recordRefusal(c.Caller.Name, retained)
		}
		return nil, retained
	}
}

func (g *Gate) recordRefusal(gateway string, r *rights.Retained) {
	now := g.now()
	last, recent := consensus.Try(g.raft, func(s *meta.State) (meta.Refusal, bool) { return s.PointsOf(r.Group).Refusal() })
	if recent && now.Sub(time.Unix(0, last.Time)).Abs() < refusalInterval {
		return
	}
	refusal := meta.Refusal{Gateway: gateway, Action: r.Action, Time: now.UnixNano()}
	if _, err := g.raft.Propose(&meta.RecordRefusal{Group: r.Group, Refusal: refusal}); err != nil {
		g.log.Error("cannot record a refused deletion", "group", r.Group, "gateway", gateway, "err", err)
	}
}
