package metrics

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// metric is one metric with the names of its labels.
type metric struct {
	name, help string
	kind       string // gauge, counter or histogram
	labels     []string
	order      []int  // label indexes sorted by name, so that the output does not depend on the order of declaration
	head       string // lines before the samples
	bucket     string // the prefix of a histogram's bucket lines
}

func gauge(name, help string, labels ...string) *metric {
	return newMetric(name, help, "gauge", labels)
}

func counter(name, help string, labels ...string) *metric {
	return newMetric(name, help, "counter", labels)
}

func newMetric(name, help, kind string, labels []string) *metric {
	m := &metric{name: "weir_" + name, help: help, kind: kind, labels: labels}
	m.head = "# HELP " + m.name + " " + help + "\n# TYPE " + m.name + " " + kind + "\n"
	m.bucket = m.name + "_bucket{le=\""
	for i := range labels {
		m.order = append(m.order, i)
	}
	slices.SortFunc(m.order, func(a, b int) int { return strings.Compare(labels[a], labels[b]) })
	return m
}

// exposition collects the samples of one scrape in the Prometheus text format 0.0.4. It is
// hand-written for speed: a thousand volumes have about 100,000 samples, for which the client
// library takes ten times the CPU time (BenchmarkMetrics). It is not safe for concurrent use. After
// reset, the next scrape reuses its buffers.
type exposition struct {
	lines map[*metric][]byte
	rest  []byte // of the last histogram

	bounds    []float64 // of the last histogram
	boundText []string
}

func newExposition() *exposition { return &exposition{lines: make(map[*metric][]byte)} }

// add writes one sample; values are those of the metric's labels, in their order.
func (e *exposition) add(m *metric, v float64, values ...string) {
	b := append(e.lines[m], m.name...)
	if len(values) > 0 {
		b = append(b, '{')
		b = m.appendLabels(b, values)
		b = append(b, '}')
	}
	b = append(b, ' ')
	b = strconv.AppendFloat(b, v, 'g', -1, 64)
	e.lines[m] = append(b, '\n')
}

// appendLabels writes labels with their values, without the braces.
func (m *metric) appendLabels(b []byte, values []string) []byte {
	for k, i := range m.order {
		if k > 0 {
			b = append(b, ',')
		}
		b = append(b, m.labels[i]...)
		b = append(b, '=', '"')
		b = appendEscaped(b, values[i])
		b = append(b, '"')
	}
	return b
}

// appendEscaped appends a label value, escaped as the format requires.
func appendEscaped(b []byte, s string) []byte {
	if strings.IndexByte(s, '\\') < 0 && strings.IndexByte(s, '"') < 0 && strings.IndexByte(s, '\n') < 0 {
		return append(b, s...)
	}

	for i := range len(s) {
		switch c := s[i]; c {
		case '\\', '"':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, '\\', 'n')
		default:
			b = append(b, c)
		}
	}

	return b
}

// writeTo writes the metrics of list that have samples, in its order.
func (e *exposition) writeTo(w io.Writer, list []*metric) error {
	for _, m := range list {
		b := e.lines[m]
		if len(b) == 0 {
			continue
		}
		if _, err := io.WriteString(w, m.head); err != nil {
			return err
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
	}

	return nil
}

// reset forgets the samples.
func (e *exposition) reset() {
	for m, b := range e.lines {
		e.lines[m] = b[:0]
	}
}

// expositionCache caches the buffers of the last scrape for the next one. It is safe for concurrent
// use.
type expositionCache struct {
	mu   sync.Mutex
	last *exposition
}

// take returns an exposition without samples.
func (s *expositionCache) take() *exposition {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.last
	if s.last = nil; e == nil {
		return newExposition()
	}
	e.reset()
	return e
}

// put returns an exposition that is no longer in use.
func (s *expositionCache) put(e *exposition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = e
}
