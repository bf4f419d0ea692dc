package points

import (
	"cmp"
	"context"
	"math"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// SetDefaults implements rpc.PointsServer.
func (s *PointService) SetDefaults(ctx context.Context, r *rpc.SetDefaultsRequest) (*rpc.SetDefaultsReply, error) {
	d := meta.Defaults{
		HasRule:          r.GetRule() != nil,
		Rule:             meta.ToRule(r.GetRule()),
		HasStandby:       r.GetStandby() != nil,
		StandbyDirectory: r.GetStandby().GetDirectory(),
		StandbyNode:      r.GetStandby().GetNode(),
	}

	if err := cmp.Or(meta.CheckText("directory", d.StandbyDirectory), meta.CheckText("node", d.StandbyNode)); err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelHistory); err != nil {
		return nil, err
	}

	seconds := r.GetRule().GetJournalSeconds()
	if err := meta.CheckJournalLength(seconds); err != nil {
		return nil, err
	}

	reply := &rpc.SetDefaultsReply{}
	s.raft.Read(func(st *meta.State) {
		for _, g := range st.Groups() {
			if st.FollowsDefault(g.ID) {
				reply.Drops += uint64(len(st.ExcessBy(g.ID, d.Rule, math.MaxInt, s.diskShows(g.ID))))
			}
		}
	})

	if r.GetDryRun() {
		return reply, nil
	}

	var cmd meta.Command = &meta.SetDefaults{Defaults: d}
	if seconds > 0 {
		if err := s.levels.EnableJournal(); err != nil {
			return nil, err
		}
		cmd = &meta.SetJournalDefaults{SetDefaults: meta.SetDefaults{Defaults: d}, Seconds: seconds}
	}

	_, err := s.raft.Propose(cmd)
	return reply, err
}
