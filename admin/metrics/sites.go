package metrics

import (
	"math"

	"github.com/weirstor/weir/admin/api"
)

// Metrics that one site reports about the other.
var (
	providerMetric = gauge("provider_reachable", "1 while some node of the provider cluster is reachable.")
	silentMetric   = gauge("gateway_silent", "At a provider: 1 while the gateway of a group is unreachable, or has been stopped for a day; NaN while that is not known.", "gateway", "group", "id")
	unheardMetric  = gauge("gateway_unheard_seconds", "At a provider: time since the last contact with the gateway of a group.", "gateway", "group", "id")
	pointAgeMetric = gauge("point_age_seconds", "At a provider: age of the newest point of a group. It grows too while hosts write nothing.", "gateway", "group", "id")
)

// outage keeps the nodes' series while none of them is reachable, because an alert rule does not
// fire on a missing series.
func (s samples) outage(st *api.Status) {
	if st.Cluster != nil || st.Outage != nil {
		s.gauge(providerMetric, boolValue(st.Outage == nil || st.Outage.Slow))
	}
	if st.Cluster == nil && st.Outage.Unreached() {
		for _, name := range st.Outage.Nodes {
			s.gauge(nodeMetric, 0, name)
		}
	}
}

func (s samples) contact(g api.Group) {
	if !g.Awaited() {
		return
	}
	c := g.Gateway
	s.gauge(silentMetric, unlessUnknown(boolValue(g.GatewayMissed()), c.State == api.GatewayUnknown), c.Name, g.Name, g.ID)
	s.gauge(unheardMetric, unlessUnknown(c.UnheardSeconds, c.Heard.IsZero()), c.Name, g.Name, g.ID)
	s.gauge(pointAgeMetric, unlessUnknown(c.PointAgeSeconds, g.Committed.Time.IsZero()), c.Name, g.Name, g.ID)
}

func unlessUnknown(v float64, unknown bool) float64 {
	if unknown {
		return math.NaN()
	}
	return v
}
