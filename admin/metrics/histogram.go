package metrics

import (
	"strconv"

	"github.com/weirstor/weir/admin/api"
)

func histogram(name, help string, labels ...string) *metric {
	return newMetric(name, help, "histogram", labels)
}

var latencyMetric = histogram("request_duration_seconds",
	"Latency of the hosts' requests, from the frontend to the volume and back.", "volume", "operation")

func (s samples) latency(v api.Volume) {
	for _, l := range v.Latency {
		s.addHistogram(latencyMetric, l.Histogram, l.Seconds, v.Name, l.Operation)
	}
}

// addHistogram writes the cumulative buckets, the sum and the count of a histogram. The text that
// the samples share is built only once, because a gateway with a thousand volumes has 75,000 of
// them.
func (e *exposition) addHistogram(m *metric, h api.Histogram, sum float64, values ...string) {
	e.rest = m.appendLabels(e.rest[:0], values)

	b, rest, n := e.lines[m], e.rest, uint64(0)
	for i, c := range h.Counts {
		n += c
		b = append(b, m.bucket...)
		b = append(b, e.bound(h.Bounds, i)...)
		b = append(b, '"', ',')
		b = append(b, rest...)
		b = append(b, '}', ' ')
		b = strconv.AppendUint(b, n, 10)
		b = append(b, '\n')
	}

	b = append(b, m.name...)
	b = append(b, "_sum{"...)
	b = append(b, rest...)
	b = append(b, '}', ' ')
	b = strconv.AppendFloat(b, sum, 'g', -1, 64)
	b = append(b, '\n')
	b = append(b, m.name...)
	b = append(b, "_count{"...)
	b = append(b, rest...)
	b = append(b, '}', ' ')
	b = strconv.AppendUint(b, n, 10)
	e.lines[m] = append(b, '\n')
}

// bound is the text of a bound. Histograms whose bounds are the same slice share the texts.
func (e *exposition) bound(bounds []float64, i int) string {
	if i == len(bounds) {
		return "+Inf"
	}
	if len(e.bounds) != len(bounds) || &e.bounds[0] != &bounds[0] {
		e.bounds, e.boundText = bounds, make([]string, len(bounds))
		for k, v := range bounds {
			e.boundText[k] = strconv.FormatFloat(v, 'g', -1, 64)
		}
	}
	return e.boundText[i]
}
