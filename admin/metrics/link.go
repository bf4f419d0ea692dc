package metrics

import "github.com/weirstor/weir/admin/api"

// Metrics of a gateway's link.
var (
	linkRateMetric      = gauge("link_bytes_per_second", "Rate between the gateway and the provider in the last five seconds.", "direction")
	linkRoundTripMetric = gauge("link_round_trip_seconds", "Round trip to the provider, including queues; NaN without a connection.")
	linkLossMetric      = gauge("link_loss_ratio", "Fraction of the bytes sent to the provider in the last minute that had to be sent again.")
)

// link adds the samples of a gateway's link. l may be nil.
func (s samples) link(l *api.Link) {
	if l == nil {
		return
	}
	s.gauge(linkRateMetric, l.SentRate, "sent")
	s.gauge(linkRateMetric, l.ReceivedRate, "received")
	s.gauge(linkRoundTripMetric, unlessUnknown(l.RoundTripSeconds, l.RoundTripSeconds == 0))
	s.gauge(linkLossMetric, l.Loss)
}
