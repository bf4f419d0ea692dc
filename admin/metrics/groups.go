package metrics

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// Metrics for comparing groups.
var (
	standingMetric = gauge("group_standing", "1 for how a group stands (needs_you, moving, lags, in_step, moved, empty), 0 for the others.", "group", "standing")
	weightMetric   = gauge("group_weight", "Share of a group in what busy groups compete for.", "group")
	memberMetric   = gauge("volume_info", "Always 1; joins the metrics of a volume with its group.", "volume", "group")
)

// standing adds a group's standing, under the same name as its other samples.
func (s samples) standing(name string, is api.Standing) {
	for _, x := range api.Standings() {
		s.gauge(standingMetric, boolValue(x == is), name, strings.ReplaceAll(string(x), " ", "_"))
	}
}
