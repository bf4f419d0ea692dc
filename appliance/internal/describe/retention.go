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

// JournalLoss converts an early removal from a journal.
func JournalLoss(m *rpc.JournalLoss) api.JournalLoss {
	return api.JournalLoss{
		Node:  m.GetNode(),
		Cause: m.GetCause(),
		Time:  Time(m.GetTime()),
		From:  Time(m.GetFrom()),
		Until: Time(m.GetUntil()),
	}
}

// ShortensJournal reports whether a removal leaves the cluster with less than the rule asks for.
// The expiry of a deleted volume is a part of the rule.
func ShortensJournal(m *rpc.JournalLoss) bool {
	return !m.GetElsewhere() && m.GetCause() != api.LossExpiredVolume
}
