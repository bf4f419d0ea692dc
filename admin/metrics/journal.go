package metrics

import "github.com/weirstor/weir/admin/api"

// The metrics of journals.
var (
	journalOldestMetric = gauge("journal_oldest_timestamp_seconds",
		"Time of the oldest point in a group's journal; absent if the journal is empty.", "group")
	journalBytesMetric = gauge("journal_bytes",
		"Size of a group's journal on the provider node that has the most, with the points that only the journal keeps.", "group")
	journalShortenedMetric = gauge("journal_shortened",
		"1 while an early removal has left a group's journal shorter than its retention rule.", "group")
)

func (s samples) journal(group string, kept *api.Kept) {
	if kept == nil {
		return
	}

	s.gauge(journalShortenedMetric, boolValue(kept.JournalLoss.Cause != ""), group)
	s.gauge(journalBytesMetric, float64(kept.JournalBytes), group)
	if !kept.JournalSince.IsZero() {
		s.gauge(journalOldestMetric, float64(kept.JournalSince.Unix()), group)
	}
}
