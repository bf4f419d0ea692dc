package protectservice

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// estimateAfter is how long a round must have run before its rate says anything.
const estimateAfter = 5 * time.Second

// secondsLeft estimates the rest of a round from its average rate, which includes the waits for its
// turns and for the link. It returns 0 if there is no estimate.
func secondsLeft(report api.ProtectorReport, elapsed time.Duration) float64 {
	if elapsed < estimateAfter || report.Done <= 0 || report.Total <= report.Done || report.Waiting != "" {
		return 0
	}
	return elapsed.Seconds() * float64(report.Total-report.Done) / float64(report.Done)
}

// advanced reports whether a round has come closer to its seal between two reports. A server that
// writes too much for a round to be sealed keeps reading, but says that it is waiting.
func advanced(before, now api.ProtectorReport) bool {
	return now.Round == before.Round && now.Waiting == "" && (now.Done > before.Done || now.Queued > before.Queued)
}
