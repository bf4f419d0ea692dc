package protectservice

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// exposure returns for how long a machine may have written since the moment of a round.
func exposure(moment, now time.Time, parked api.ParkedPeriod) time.Duration {
	idle := min(parked.Until.Sub(parked.Since), parked.Until.Sub(moment))
	return max(now.Sub(moment)-max(idle, 0), 0)
}

func (m *machine) parkedPeriod() api.ParkedPeriod {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.report.Parked
}
