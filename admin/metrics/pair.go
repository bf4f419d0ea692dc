package metrics

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// The metrics of a pair of gateways.
var (
	pairStateMetric      = gauge("pair_state", "In a pair: 1 for the present state, 0 for the others.", "state")
	pairPrimaryMetric    = gauge("pair_primary", "In a pair: 1 while this gateway is the primary.")
	pairTakeoverMetric   = gauge("pair_takeover_possible", "In a pair: 1 while the secondary would take over from a failed primary.")
	pairWitnessMetric    = gauge("pair_witness_reachable", "In a pair: 1 while this gateway reaches the witness.")
	pairGenerationMetric = gauge("pair_generation", "In a pair: the generation, which grows with every takeover, broken link and completed resync.")
	pairRoundTripMetric  = gauge("pair_round_trip_seconds", "In a pair: the round-trip time of the latest heartbeat.")
	pairResyncMetric     = gauge("pair_resync_left_bytes", "In a pair: what the running resync has yet to compare.")
	pairCopiedMetric     = counter("pair_copied_bytes_total", "In a pair: content that this gateway has copied to its partner in resyncs.")
	pairDiskSizeMetric   = gauge("pair_disk_size_bytes", "In a pair: size of the file system of each gateway's volumes.", "link", "member")
	pairDiskFreeMetric   = gauge("pair_disk_free_bytes", "In a pair: free space of the file system of each gateway's volumes.", "link", "member")
	pairProblemMetric    = gauge("pair_problem", "In a pair: 1 while the condition of an alert rule holds. The secondary reports it too, although it sends no alerts.", "rule")
)

func (s samples) pair(p *api.Pair) {
	if p == nil || p.State == api.PairSingle {
		return
	}

	for _, state := range api.PairStates {
		s.gauge(pairStateMetric, boolValue(p.State == state), state)
	}

	s.gauge(pairPrimaryMetric, boolValue(p.Role == api.PairPrimary))
	s.gauge(pairTakeoverMetric, boolValue(p.Takeover))
	s.gauge(pairWitnessMetric, unlessUnknown(boolValue(p.Witness == api.WitnessReachable), p.Witness == api.WitnessUnknown))
	s.gauge(pairGenerationMetric, float64(p.Generation))
	s.gauge(pairRoundTripMetric, p.RoundTripSeconds)

	left := int64(0)
	if r := p.Resync; r != nil {
		left = max(r.Total-r.Done, 0)
	}

	s.gauge(pairResyncMetric, float64(left))
	s.counter(pairCopiedMetric, uint64(p.CopiedBytes))

	for _, m := range p.Members {
		if m.Space != nil {
			s.gauge(pairDiskSizeMetric, float64(m.Space.SizeBytes), m.Link, m.Name)
			s.gauge(pairDiskFreeMetric, float64(m.Space.FreeBytes), m.Link, m.Name)
		}
	}

	for _, rule := range []string{api.RuleNotPaired, api.RuleWitness, api.RulePairDiffers, api.RulePairSettings} {
		s.gauge(pairProblemMetric, boolValue(slices.ContainsFunc(p.Problems, func(h api.Health) bool { return h.Rule == rule })), rule)
	}
}
