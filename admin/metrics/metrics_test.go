package metrics

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	metricsPage = "../../docs/metrics.md"
	monitoring  = "../../docs/monitoring/"
)

// everything is a status in which each metric has a sample.
func everything() api.Status {
	s := api.Status{
		Role:    api.RoleAll,
		Groups:  []api.Group{{Name: "main", Replication: "on", Recovery: api.Recovery{OneComputer: true}}},
		Store:   &api.Store{},
		Space:   []api.Space{{Path: "/data"}},
		Cluster: &api.Cluster{Nodes: []api.Node{{Name: "a"}}},
	}

	s.Started = time.Unix(1e9, 0)

	s.Volumes = []api.Volume{{
		Name:      "v",
		Size:      1 << 30,
		Tags:      []api.TagCount{{Tag: "LargeData", Ops: 1}},
		FirstSync: &api.FirstSync{LeftBytes: 1},
		Latency: []api.Latency{{
			Operation: "read",
			Seconds:   0.5,
			Histogram: api.Histogram{Bounds: []float64{1e-3, 1}, Counts: []uint64{2, 3, 1}},
		}},
		Chunks: []api.ChunkCount{{Class: "LargeData", Encoding: "raw", Chunks: 1, Bytes: 1}},
	}}

	s.Disks = []api.Disk{{Volume: "v", Place: "/d", State: "clean"}}
	s.Groups[0].ObjectiveSeconds, s.Groups[0].Stages = 30, []api.StageTime{{Stage: "link", Seconds: 1}}
	s.Groups[0].Volumes, s.Groups[0].Gateway = []string{"v"}, &api.GatewayContact{Name: "gw", State: api.GatewayHeard}
	s.Groups[0].Quota = &api.Quota{Bytes: 10, Held: 7}
	s.Groups[0].Kept = &api.Kept{JournalSince: time.Unix(1000, 0), JournalBytes: 5}
	s.Groups[0].Protection = &api.Protection{Machine: "web", State: api.ProtectionActive}

	s.Store.Bucket = &api.Bucket{Calls: []api.BucketCall{{
		Kind:      "put",
		Count:     1,
		Seconds:   0.5,
		Histogram: api.Histogram{Bounds: []float64{1e-3, 1}, Counts: []uint64{0, 1, 0}},
	}}}

	s.Plans = []api.PlanSummary{{
		Name:      "shop",
		NextDrill: s.Started,
		LastDrill: &api.RunSummary{},
		Groups:    []api.PlanGroup{{Passed: api.Point{Time: s.Started}}},
	}}

	s.Pair = &api.Pair{State: api.PairPaired, Members: []api.PairMember{{Space: &api.Space{}}}}
	s.Link = &api.Link{RoundTripSeconds: 0.04}
	s.Alerts = []api.Alert{{Rule: "lag", Subject: "main", Level: "warning"}}
	return s
}

// exposed scrapes a status once.
func exposed(t testing.TB, s api.Status) []byte {
	t.Helper()
	w := httptest.NewRecorder()
	Handler(func() api.Status { return s }).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.Bytes()
}

var (
	helpLine   = regexp.MustCompile(`^# HELP (weir_\S+) (.*)$`)
	typeLine   = regexp.MustCompile(`^# TYPE (weir_\S+) (\S+)$`)
	sampleLine = regexp.MustCompile(`^(weir_[a-z_]+)(?:\{(.*)\})? `)
	labelName  = regexp.MustCompile(`([a-z_]+)="`)
	metricName = regexp.MustCompile(`weir_[a-z_]+`)
)

// rows are the lines that the page has to have, one for each metric.
func rows(t *testing.T, text []byte) []string {
	t.Helper()
	help, kind, labels := map[string]string{}, map[string]string{}, map[string]string{}
	for in := bufio.NewScanner(bytes.NewReader(text)); in.Scan(); {
		if m := helpLine.FindStringSubmatch(in.Text()); m != nil {
			help[m[1]] = m[2]
		} else if m := typeLine.FindStringSubmatch(in.Text()); m != nil {
			kind[m[1]] = m[2]
		} else if m := sampleLine.FindStringSubmatch(in.Text()); m != nil {
			var l []string
			for _, n := range labelName.FindAllStringSubmatch(m[2], -1) {
				l = append(l, "`"+n[1]+"`")
			}
			slices.Sort(l)
			labels[m[1]] = strings.Join(l, ", ")
		}
	}

	var out []string
	for name := range help {
		if kind[name] == "histogram" {
			labels[name] = labels[name+"_count"]
		}
		out = append(out, fmt.Sprintf("| `%s` | %s | %s | %s |", name, kind[name], labels[name], help[name]))
	}

	slices.Sort(out)
	return out
}

// TestMetricsPage: the page lists what the endpoint gives, no more and no less, and no metric is
// left out of the status that the test has.
func TestMetricsPage(t *testing.T) {
	text := exposed(t, everything())
	want := rows(t, text)
	if len(allMetrics) != len(want) {
		t.Errorf("%d metrics are declared, %d have a sample", len(allMetrics), len(want))
	}

	page, err := os.ReadFile(metricsPage)
	if err != nil {
		t.Fatal(err)
	}

	var have []string
	for line := range strings.SplitSeq(string(page), "\n") {
		if strings.HasPrefix(line, "| `weir_") {
			have = append(have, line)
		}
	}

	slices.Sort(have)
	if !slices.Equal(have, want) {
		t.Errorf("%s has\n%s\nwant\n%s", metricsPage, strings.Join(have, "\n"), strings.Join(want, "\n"))
	}
}

// TestMonitoringFiles: dashboard and rules use metrics that there are, and promtool accepts
// endpoint and rules.
func TestMonitoringFiles(t *testing.T) {
	text := exposed(t, everything())
	known := map[string]bool{}
	for _, m := range typeLineAll(text) {
		known[m] = true
	}

	known[latencyMetric.name+"_bucket"] = true

	for _, file := range []string{"dashboard.json", "alerts.yml", "alerts_test.yml"} {
		b, err := os.ReadFile(monitoring + file)
		if err != nil {
			t.Fatal(err)
		}

		for _, name := range metricName.FindAllString(string(b), -1) {
			if !known[name] {
				t.Errorf("%s uses %s, which is not there", file, name)
			}
		}

		if strings.HasSuffix(file, ".json") && !json.Valid(b) {
			t.Errorf("%s is no JSON", file)
		}
	}

	const tool = "promtool"
	testenv.Need(t, tool)

	run := func(in []byte, args ...string) {
		c := exec.CommandContext(t.Context(), tool, args...)
		c.Dir, c.Stdin = monitoring, bytes.NewReader(in)
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}

	run(weirOnly(text), "check", "metrics")
	run(nil, "check", "rules", "alerts.yml")
	run(nil, "test", "rules", "alerts_test.yml")
}

func typeLineAll(text []byte) (out []string) {
	for in := bufio.NewScanner(bytes.NewReader(text)); in.Scan(); {
		if m := typeLine.FindStringSubmatch(in.Text()); m != nil {
			out = append(out, m[1])
		}
	}
	return out
}

// weirOnly removes the metrics of the libraries' collectors.
func weirOnly(text []byte) []byte {
	var out []byte
	for line := range bytes.Lines(text) {
		if metricName.Match(line) {
			out = append(out, line...)
		}
	}
	return out
}

// BenchmarkMetrics scrapes a gateway of 1,000 volumes, each with chunks of every class and several
// encodings.
func BenchmarkMetrics(b *testing.B) {
	s := everything()
	s.Volumes = nil
	h := api.Histogram{Counts: []uint64{0}}
	for i := range 22 {
		h.Bounds, h.Counts = append(h.Bounds, float64(int(4096)<<i)/1e9), append(h.Counts, 12345)
	}

	for i := range 1000 {
		v := api.Volume{Name: fmt.Sprintf("volume-%04d", i), Size: 1 << 30}
		for _, op := range []string{"read", "write", "flush"} {
			v.Latency = append(v.Latency, api.Latency{Operation: op, Seconds: 12.5, Histogram: h})
		}
		for _, class := range []string{"ZeroBlock", "MetadataOnly", "SmallData", "MediumData", "LargeData"} {
			v.Tags = append(v.Tags, api.TagCount{Tag: class, Ops: 7})
			for _, e := range []string{"patch", "copy", "literal", "raw"} {
				v.Chunks = append(v.Chunks, api.ChunkCount{Class: class, Encoding: e, Chunks: 3, Bytes: 4096})
			}
		}
		s.Volumes = append(s.Volumes, v)
	}

	handler := Handler(func() api.Status { return s })
	r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	w := &counted{header: http.Header{}}
	b.ReportAllocs()
	before := processorTime(b)

	for b.Loop() {
		w.n = 0
		handler.ServeHTTP(w, r)
	}

	b.ReportMetric(float64((processorTime(b)-before).Microseconds())/1000/float64(b.N), "cpu-ms/op")
	b.SetBytes(w.n)
}

// counted is an answer of which only the length is kept.
type counted struct {
	header http.Header
	n      int64
}

func (c *counted) Header() http.Header { return c.header }
func (c *counted) WriteHeader(int)     {}
func (c *counted) Write(p []byte) (int, error) {
	c.n += int64(len(p))
	return len(p), nil
}

// processorTime is what this process has used, all threads, so that it counts what the collector of
// garbage does.
func processorTime(t testing.TB) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// TestLabelsAreEscaped: whatever is in a label, the library's parser reads it back.
// TestMovedGroupIsNotFenced: the rule for replication that stands still looks for "fenced"; a group
// that was moved on purpose is not.
func TestMovedGroupIsNotFenced(t *testing.T) {
	for _, moved := range []bool{false, true} {
		s := everything()
		s.Groups[0].Replication, s.Groups[0].Moved = "fenced", moved
		text := string(exposed(t, s))
		for state, is := range map[string]bool{"fenced": !moved, "moved": moved, "on": false} {
			if want := fmt.Sprintf("weir_replication{group=%q,state=%q} %v\n", s.Groups[0].Name, state, boolValue(is)); !strings.Contains(text, want) {
				t.Errorf("moved %v: no %s", moved, want)
			}
		}
	}
}

func TestLabelsAreEscaped(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.String().Draw(t, "volume")
		value := rapid.Float64().Draw(t, "value")
		e := newExposition()
		e.add(sizeMetric, value, name)
		parser := expfmt.NewTextParser(model.UTF8Validation)

		var text bytes.Buffer
		if err := e.writeTo(&text, allMetrics); err != nil {
			t.Fatal(err)
		}

		families, err := parser.TextToMetricFamilies(&text)
		if err != nil {
			t.Fatal(err)
		}

		m := families[sizeMetric.name].GetMetric()
		if len(m) != 1 || m[0].GetLabel()[0].GetValue() != name || m[0].GetGauge().GetValue() != value {
			t.Fatalf("%q %v is read as %v", name, value, m)
		}
	})
}

// TestHistogram: the library's parser reads back what was counted.
func TestHistogram(t *testing.T) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(weirOnly(exposed(t, everything()))))
	if err != nil {
		t.Fatal(err)
	}

	all := families[latencyMetric.name].GetMetric()
	if len(all) != 1 {
		t.Fatalf("%d histograms, want 1", len(all))
	}

	h, got := all[0].GetHistogram(), ""
	for _, b := range h.GetBucket() {
		got += fmt.Sprintf("%v:%d ", b.GetUpperBound(), b.GetCumulativeCount())
	}

	if want := "0.001:2 1:5 +Inf:6 "; got != want || h.GetSampleCount() != 6 || h.GetSampleSum() != 0.5 {
		t.Errorf("buckets %sof %d values, sum %v; want %sof 6, sum 0.5", got, h.GetSampleCount(), h.GetSampleSum(), want)
	}
}
