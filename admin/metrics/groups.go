package metrics

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// Metrics for comparing groups.
var (
	standingMetric    = gauge("group_standing", "1 for the state of a group (needs_you, moving, lags, in_step, moved, empty), 0 for the others.", "group", "standing")
	atRiskMetric      = gauge("group_at_risk", "1 while a group is unprotected, behind its RPO, or lacks a required standby disk; NaN while that is not known.", "group")
	lackingMetric     = gauge("group_volumes_without_standby", "Volumes of a group that have no usable standby disk and are not exempt; NaN while that is not known.", "group")
	oneComputerMetric = gauge("group_on_one_computer", "At a provider, or under weir up: 1 while one computer has all copies of a group; otherwise absent.", "group")
	weightMetric      = gauge("group_weight", "Weight of a group, which sets its share of resources among busy groups.", "group")
	memberMetric      = gauge("volume_info", "Always 1; joins the metrics of a volume with its group.", "volume", "group")
)

// standing adds a group's standing, under the same name as its other samples.
func (s samples) standing(name string, is api.Standing) {
	for _, x := range api.Standings() {
		s.gauge(standingMetric, boolValue(x == is), name, strings.ReplaceAll(string(x), " ", "_"))
	}
}

// recovery adds whether a group can be recovered.
func (s samples) recovery(name string, r api.Recovery) {
	closed := r.State == ""
	s.gauge(atRiskMetric, unlessUnknown(boolValue(r.AtRisk()), closed || r.State == api.RecoveryUnknown), name)
	s.gauge(lackingMetric, unlessUnknown(float64(len(r.Lacking)), closed || r.StandbyUnknown), name)
	if r.OneComputer {
		s.gauge(oneComputerMetric, 1, name)
	}
}
