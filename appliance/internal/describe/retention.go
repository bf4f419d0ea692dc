package describe

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// Retention converts a retention rule.
func Retention(r *rpc.RetentionRule) api.Retention {
	return api.Retention{
		Last:           r.GetLast(),
		Minutely:       r.GetMinutely(),
		Hourly:         r.GetHourly(),
		Daily:          r.GetDaily(),
		Weekly:         r.GetWeekly(),
		Monthly:        r.GetMonthly(),
		Yearly:         r.GetYearly(),
		JournalSeconds: r.GetJournalSeconds(),
	}
}

// RetentionRule is the inverse of Retention.
func RetentionRule(r api.Retention) *rpc.RetentionRule {
	return &rpc.RetentionRule{
		Last:           r.Last,
		Minutely:       r.Minutely,
		Hourly:         r.Hourly,
		Daily:          r.Daily,
		Weekly:         r.Weekly,
		Monthly:        r.Monthly,
		Yearly:         r.Yearly,
		JournalSeconds: r.JournalSeconds,
	}
}
