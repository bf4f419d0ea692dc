package protectservice

import (
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
)

// CarryOver copies the protection of a closed group to its rebased directory. The settings stay,
// and the rounds that the provider lacks are forgotten.
func CarryOver(g *group.Home, head group.Rebase) error {
	r, err := readRecord(g.Dir())
	if r == nil {
		return err
	}

	var checks checkRecord
	if object, err := checksFile(g.Dir()).Read(); err == nil {
		_ = checksFile(g.Dir()).Decode(object, &checks) // loadChecks has reported any damage
	}

	r.First, r.Last, r.Moment, checks.Coverage = head.End, nil, head.Time, nil
	r.Rounds = intercept.Rounds{Began: g.Proc.Clock.Now().UTC()}
	r.forget("", "the provider lacks the latest rounds")

	if head.End == 0 {
		r.Rounds.PartialUpTo, r.Disks, checks.Suspect = intercept.FirstRound, nil, nil
	}
	if err := checksFile(g.RebasedDir()).Write(g.Proc.Files, checks); err != nil {
		return err
	}
	return recordFile(g.RebasedDir()).Write(g.Proc.Files, r)
}
