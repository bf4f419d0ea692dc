package commit

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// checkRestore refuses a restore that cannot succeed with the volumes of the group's newest point,
// before it fences the group's gateway. The caller cannot always check that itself, because it may
// not see the volumes of a group until it owns the group.
func (s *SessionService) checkRestore(group ident.GroupID, r *rpc.OpenSessionRequest) error {
	if len(r.GetImages()) == 0 && len(r.GetNamesInUse()) == 0 {
		return nil
	}

	var images []chain.Image
	for _, m := range r.GetImages() {
		id, err := rpc.ToUUID(m.GetVolume())
		if err != nil {
			return fmt.Errorf("disk of volume %.64q: %w", m.GetName(), err)
		}
		images = append(images, chain.Image{
			Name:        m.GetName(),
			Size:        m.GetSize(),
			Volume:      ident.VolumeID{UUID: id},
			MayBeLarger: m.GetMayBeLarger(),
		})
	}

	head := consensus.View(s.raft, func(st *meta.State) meta.Entry { return st.PointsOf(group).Head() })
	if head.Point.IsZero() {
		return fmt.Errorf("%w: a point of group %s", rpc.ErrUnknown, group)
	}

	c, err := head.Commit()
	if err != nil {
		return fmt.Errorf("head of group %s: %w", group, err)
	}

	for _, v := range c.Volumes {
		if !v.Partial && slices.Contains(r.GetNamesInUse(), v.Name) {
			return fmt.Errorf("%w: the group has a volume %s, and so has another group of the restoring gateway; volume names must be unique on a gateway",
				rpc.ErrBadRequest, v.Name)
		}
	}

	if len(images) == 0 {
		return nil
	}
	if err := chain.MatchImages(c.Volumes, images); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}
	return nil
}
