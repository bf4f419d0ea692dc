package planservice

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/meta"
)

// Saved is a plan in a backup. It has no runs, because those describe recovery points and machines
// that are lost with the cluster.
type Saved struct {
	Plan     api.RecoveryPlan  `json:"plan"`
	Source   string            `json:"source"`
	GroupIDs map[string]string `json:"group_ids"`

	ExcludedIDs map[string]string `json:"excluded_ids,omitempty"`
}

// Export returns the plans in this node's copy of Raft's state.
func (s *Service) Export() (out []Saved, _ error) {
	all, err := s.store.cached()
	for _, p := range all {
		out = append(out, Saved{p.Plan, p.Source, p.GroupIDs, p.ExcludedIDs})
	}
	return out, err
}

// Import stores the plans that the cluster lacks, for this node. Their groups need not exist yet: a
// gateway keeps the ID of a group that it sends again.
func (s *Service) Import(ctx context.Context, all []Saved) error {
	s.setting.Lock()
	defer s.setting.Unlock()

	now := s.proc.Clock.Now()
	for _, saved := range all {
		record := planRecord{
			Plan:        saved.Plan,
			Source:      saved.Source,
			GroupIDs:    saved.GroupIDs,
			Node:        s.node(),
			Changed:     now,
			DrillsSince: now,
			ExcludedIDs: saved.ExcludedIDs,
			Readiness:   api.Readiness{Checked: now},
		}

		record.Readiness.AddProblem("The plan was restored from a backup, and has not been checked since", "")
		_, err := s.store.replace(ctx, saved.Plan.Name, func(p *plan, _ meta.Plans) (*plan, error) { return cmp.Or(p, &plan{planRecord: record}), nil })
		if err != nil {
			return err
		}
	}

	return nil
}
