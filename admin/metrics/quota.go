package metrics

import (
	"github.com/weirstor/weir/admin/api"
)

// The metrics of quotas.
var (
	storedMetric = gauge("group_held_bytes", "Size of a group's store packs on the provider node that stores the most.", "group")
	quotaMetric  = gauge("group_quota_bytes", "Bytes that the points of a group may hold on each provider node, where a quota is set.", "group")
)

func (s samples) quota(group string, q *api.Quota) {
	if q == nil {
		return
	}
	s.gauge(storedMetric, float64(q.Held), group)
	if q.Bytes > 0 {
		s.gauge(quotaMetric, float64(q.Bytes), group)
	}
}
