package web

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
)

func TestHistory(t *testing.T) {
	h, now := newHistory(), time.Unix(1000, 0)
	var host api.HostCounters
	var sent, small uint64
	note := func() {
		h.record(api.Status{
			Now:     now,
			Groups:  []api.Group{{ID: "g", Wire: api.Wire{SentBytes: sent}}},
			Volumes: []api.Volume{{ID: "v", Host: host, Chunks: []api.ChunkCount{{Class: "SmallData", Bytes: small}}}},
		})
		now = now.Add(time.Second)
	}

	for range sampleKept + 10 {
		note()
		host.WrittenBytes += 1000
		host.WriteOps += 2
		sent += 500
		small += 70
	}

	last := now.Add(-time.Second)
	got := h.samples("v", time.Time{})
	if len(got) != sampleKept || got[0].Written != 1000 || got[0].WriteOps != 2 || !got[len(got)-1].At.Equal(last) {
		t.Errorf("%d samples, first %+v, want %d of 1000 bytes and 2 writes", len(got), got[0], sampleKept)
	}
	if got := h.samples("v", last.Add(-3*time.Second)); len(got) != 3 {
		t.Errorf("%d samples of the last 3 seconds", len(got))
	}
	if r := h.linkRate("g"); r != 500 {
		t.Errorf("link %v bytes per second, want 500", r)
	}
	if r := h.volumeRate("v", last); r.Written != 1000 {
		t.Errorf("volume %+v, want 1000 bytes per second", r)
	}

	mixes := h.mixes("v", time.Time{})
	if len(mixes) != 30 || mixes[3].Bytes[classIndex("SmallData")] != 700 {
		t.Errorf("%d steps, %+v, want 30 of 700 bytes", len(mixes), mixes)
	}

	host.WrittenBytes = 5 // the process has restarted
	note()
	if got := h.samples("v", last); len(got) != 1 || got[0].Written != 5 {
		t.Errorf("after a new start %+v", got)
	}

	h.record(api.Status{Now: now})
	if len(h.samples("v", time.Time{})) != 0 || h.linkRate("g") != 0 {
		t.Error("what is gone is remembered")
	}
}

// Waits are means of what was done between two states, in milliseconds.
func TestWaits(t *testing.T) {
	h, now := newHistory(), time.Unix(1000, 0)
	for i, step := range []struct {
		ops     uint64
		seconds float64
		want    float32
	}{{10, 1, 0}, {14, 1.008, 2}, {14, 1.008, 0}, {3, 0.003, 1}} {
		h.record(api.Status{
			Now: now,
			Volumes: []api.Volume{{
				ID: "v",
				Latency: []api.Latency{
					{Operation: "read"}, {Operation: "write", Ops: step.ops, Seconds: step.seconds}},
			}},
		})

		got := h.samples("v", now.Add(-time.Nanosecond))
		if i > 0 && (len(got) != 1 || got[0].ReadWait != 0 || got[0].WriteWait < step.want*0.99 || got[0].WriteWait > step.want*1.01) {
			t.Errorf("step %d: %+v, want a write wait of %v ms", i, got, step.want)
		}

		now = now.Add(time.Second)
	}
}

func TestTook(t *testing.T) {
	for s, want := range map[float64]string{
		0:       "0 µs",
		2.5e-5:  "25 µs",
		0.00123: "1.23 ms",
		0.25:    "250 ms",
		8.589:   "8.59 s",
	} {
		if got := tookText(s); got != want {
			t.Errorf("%v s is %q, want %q", s, got, want)
		}
	}
}

func TestChangeMap(t *testing.T) {
	m := changeMap{Size: 512 * 1000, Each: 1000}
	m.fill([]api.Decision{
		{Offset: 500, Length: 1000, Class: "SmallData"},  // the ends of two cells
		{Offset: 0, Length: 900, Class: "LargeData"},     // most of the first
		{Offset: 511_990, Length: 100, Class: "unknown"}, // beyond the end
		{Offset: 600_000, Length: 10, Class: "SmallData"},
	})

	want := []mapCell{{
		X:     0,
		Y:     0,
		Class: "LargeData",
		Off:   0,
		Bytes: 1400,
		Heat:  3,
	}, {
		X:     1,
		Y:     0,
		Class: "SmallData",
		Off:   1000,
		Bytes: 500,
		Heat:  3,
	},
		{X: 63, Y: 7, Class: "LargeData", Off: 511_000, Bytes: 10, Heat: 2}}

	if len(m.Cells) != len(want) {
		t.Fatalf("cells %+v", m.Cells)
	}

	for i := range want {
		if m.Cells[i] != want[i] {
			t.Errorf("cell %d: %+v, want %+v", i, m.Cells[i], want[i])
		}
	}
}

func TestWords(t *testing.T) {
	for _, c := range []struct {
		group api.Group
		mark  string
	}{
		{api.Group{Replication: "on"}, "ok"},
		{api.Group{Replication: "on", LagSeconds: 2, Pending: api.Pending{Bytes: 10}}, "ok"},
		{api.Group{Replication: "on", LagSeconds: 60, Rates: api.Rates{DirtyingBytes: 1, DrainingBytes: 2}}, "busy"},
		{api.Group{
			Replication: "on",
			LagSeconds:  60,
			Rates:       api.Rates{DirtyingBytes: 2, DrainingBytes: 1, CatchUp: -1},
		}, "warn"},
		{api.Group{Replication: "on", LagSeconds: 60}, "busy"},
		{api.Group{Replication: "on", Error: "refused"}, "warn"},
		{api.Group{Replication: "on", Rates: api.Rates{Overflow: true}}, "warn"},
		{api.Group{Replication: "on", Log: api.Log{Waiting: true}}, "bad"},
		{api.Group{Replication: "on", Log: api.Log{NoSpace: "a segment"}}, "bad"},
		{api.Group{Replication: "off"}, "bad"},
		{api.Group{Replication: "on", Recovery: api.Recovery{State: api.RecoveryStandbyMissing}}, "bad"},
		{api.Group{Replication: "on", LagSeconds: 2, Recovery: api.Recovery{State: api.RecoveryBehind}}, "warn"},
		{api.Group{Replication: "fenced"}, "bad"},
		{api.Group{Replication: "blocked"}, "bad"},
		{api.Group{Replication: "stopped"}, "bad"},
		{api.Group{Replication: "on", Deciding: "restore"}, "busy"},
	} {
		c.group.Volumes = []string{"v"}
		if w := groupLabel(c.group); w.Mark != c.mark || w.Text == "" {
			t.Errorf("%+v: %+v, want %s", c.group, w, c.mark)
		}
	}

	for sec, want := range map[float64]string{
		0:      "0.0 s",
		9.9:    "9.9 s",
		60:     "60 s",
		600:    "10 min",
		7200:   "2 h",
		864000: "10 days",
		1e12:   "years",
	} {
		if got := spanText(sec); got != want {
			t.Errorf("%v seconds: %q, want %q", sec, got, want)
		}
	}
}

// TestForecastOfNodes: each node has a forecast of its own disk; one that is gone is forgotten.
func TestForecastOfNodes(t *testing.T) {
	h, now := newHistory(), time.Unix(1000, 0)

	nodes := []api.Node{{
		Name:      "full",
		DiskBytes: 1000,
		FreeBytes: 600,
	}, {
		Name:      "calm",
		DiskBytes: 1000,
		FreeBytes: 600,
	}, {Name: "silent"}}

	for range 11 {
		h.record(api.Status{Now: now, Cluster: &api.Cluster{Nodes: nodes}})
		nodes[0].FreeBytes -= 10
		now = now.Add(forecast.SampleEvery)
	}

	if f := h.forecastNode(nodes[0]); f.FullSeconds != 1470 || f.SizeBytes == 0 {
		t.Errorf("%+v, want 490 bytes at 10 in 30 s", f)
	}
	if f := h.forecastNode(nodes[1]); f.FullSeconds != 0 || f.SizeBytes == 0 {
		t.Errorf("a disk that does not fill: %+v", f)
	}
	if f := h.forecastNode(nodes[2]); f.SizeBytes != 0 {
		t.Errorf("a node that tells nothing: %+v", f)
	}

	h.record(api.Status{Now: now, Cluster: &api.Cluster{Nodes: nodes[1:]}})
	if len(h.mu.nodes) != 1 {
		t.Errorf("%d nodes are remembered", len(h.mu.nodes))
	}
}

// TestChecking: the page of the cluster shows what checks or repairs what is stored, while it runs.
func TestChecking(t *testing.T) {
	got := runningChecks([]api.Job{{
		ID:    "4",
		Kind:  "scrub",
		State: api.JobRunning,
	}, {
		ID:    "3",
		Kind:  "scrub",
		State: api.JobDone,
	}, {
		ID:    "2",
		Kind:  "fillClone",
		State: api.JobRunning,
	},
		{ID: "1", Kind: "repairDisk", State: api.JobRunning}})
	if len(got) != 2 || got[0].ID != "4" || got[1].ID != "1" {
		t.Errorf("%+v", got)
	}
}
