package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// ReassignDisks reassigns the standby disks of a volume that has moved to another group. The newest
// point of that group must contain the complete volume. The command is idempotent.
type ReassignDisks struct {
	Volume   ident.VolumeID
	From, To ident.GroupID
}

func (*ReassignDisks) Kind() Kind { return KindReassignDisks }

func (m *ReassignDisks) code(c *coder) {
	c.fixed(m.Volume.UUID[:])
	c.fixed(m.From.UUID[:])
	c.fixed(m.To.UUID[:])
}

func (m *ReassignDisks) apply(s *State, _ uint64) Result {
	for _, id := range []ident.GroupID{m.From, m.To} {
		g, err := s.Group(id)
		if err != nil {
			return Result{Err: err}
		}
		if g.Gateway == chain.FailedOver(id) {
			return refuse(rpc.ErrInUse, "the disks of group %s, which was failed over", g.Name)
		}
	}

	c, err := s.PointsOf(m.To).Head().Commit()
	if err != nil || !slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return v.Volume == m.Volume && !v.Partial }) {
		return refuse(rpc.ErrUnknown, "volume %s in the newest point of group %s", m.Volume, m.To)
	}

	for id, d := range s.Disks.byID {
		if d.Volume == m.Volume && d.Group == m.From {
			d.Group = m.To
			s.Disks.byID[id] = d
		}
	}

	return Result{Disks: true, Changed: []ident.GroupID{m.From, m.To}}
}
