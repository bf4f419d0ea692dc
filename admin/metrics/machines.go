package metrics

import "github.com/weirstor/weir/admin/api"

// Metrics of protected machines.
var (
	machineStateMetric = gauge("machine_state",
		"1 for the state of a protected machine (waiting, first-copy, protected, comparing, failing, offline, stopped, promoted, shut-off, paused, at-risk), 0 for the others.",
		"machine", "state")
	machineAgeMetric  = gauge("machine_point_age_seconds", "Age of a protected machine's newest recovery point; NaN until it has one.", "machine")
	machineLeftMetric = gauge("machine_round_left_bytes", "Bytes that the open round of a protected machine has still to read.", "machine")
)

// machine adds the samples of a protected machine. p may be nil.
func (s samples) machine(p *api.Protection) {
	if p == nil {
		return
	}

	for _, state := range []string{api.ProtectionWaiting, api.ProtectionFirstCopy, api.ProtectionActive, api.ProtectionComparing,
		api.ProtectionFailing, api.ProtectionOffline, api.ProtectionStopped, api.ProtectionPromoted, api.ProtectionShutOff, api.ProtectionPaused,
		api.ProtectionAtRisk} {
		s.gauge(machineStateMetric, boolValue(p.State == state), p.Machine, state)
	}

	s.gauge(machineAgeMetric, unlessUnknown(p.PointAge, p.Point == nil), p.Machine)
	var left int64
	if p.Round != nil {
		left = max(p.Round.Total-p.Round.Done, 0)
	}

	s.gauge(machineLeftMetric, float64(left), p.Machine)
}
