package vmservice

import (
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// applyDefaults passes the cluster's standby directory to the machines that this gateway protects
// at their home. The caller holds mu, so that a request or an adoption has set a machine's own
// directory first.
func (s *Service) applyDefaults() {
	st, _, _ := s.groups.Cluster.Latest()
	standby := st.GetDefaults().GetStandby()
	if standby == nil {
		return
	}

	for _, g := range st.GetGroups() {
		if !describe.HasProtector(g) || describe.Away(g) || s.held(g) == nil || s.adoptions[g.GetName()] != nil {
			continue
		}
		// After a finished move, the node's files are the machine's own disks.
		if slices.ContainsFunc(g.GetMachine().GetHome().GetDisks(), func(d *rpc.MachineDisk) bool { return d.GetNode() != "" }) {
			continue
		}
		if err := s.protections.FollowDefaultStandby(g.GetName(), defaultStandby(standby, g)); err != nil {
			s.proc.Log.Debug("cannot apply the default standby directory; retrying", "machine", g.GetName(), "err", err)
		}
	}
}

// defaultStandby names the files after the machine, because the groups of two hosts may have the
// same name.
func defaultStandby(d *rpc.StandbyDefault, g *rpc.GroupStatus) *api.ProtectionStandby {
	if d.GetDirectory() == "" {
		return nil
	}
	prefix, ok := strings.CutSuffix(g.GetMachine().GetName(), api.UnqualifiedName(g.GetName()))
	if !ok {
		prefix += "-"
	}
	return &api.ProtectionStandby{Directory: d.GetDirectory(), Node: d.GetNode(), Default: true, Prefix: prefix}
}
