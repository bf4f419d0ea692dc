package lag

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// behind is a group that is a minute behind, with seconds spent in stages.
func behind(seconds map[stages.Stage]float64) Facts {
	f := Facts{
		Now:       time.Unix(1e9, 0),
		Group:     "main",
		Shipping:  true,
		State:     replicate.Following,
		Lag:       time.Minute,
		Interval:  time.Second,
		Waiting:   600 << 20,
		Dirtying:  10 << 20,
		Draining:  5 << 20,
		Nodes:     3,
		Reachable: 3,
	}

	f.Stages.Epochs, f.Stages.Recent.HostBytes, f.Stages.Recent.PackBytes = 4, 300<<20, 60<<20
	for s, d := range seconds {
		f.Stages.Recent.Times[s] = time.Duration(d * float64(time.Second))
	}

	return f
}

func TestBottleneck(t *testing.T) {
	busy := func(s stages.Stage) Facts {
		f := behind(map[stages.Stage]float64{
			stages.Idle:         50,
			stages.Packaging:    2,
			stages.Log:          2,
			stages.Link:         2,
			stages.ProviderDisk: 2,
			stages.Quorum:       2,
		})
		f.Stages.Recent.Times[s] += 20 * time.Second
		return f
	}

	with := func(f Facts, change func(*Facts)) Facts { change(&f); return f }
	noQuorum := rpc.RetryReason{Err: rpc.ErrNoQuorum, Quorum: true, Since: time.Unix(1e9, 0)}
	refused := rpc.RetryReason{Err: errors.New("connection refused"), Since: time.Unix(1e9, 0)}
	waiting := behind(map[stages.Stage]float64{stages.Idle: 1, stages.Sending: 30})
	for name, tc := range map[string]struct {
		facts  Facts
		want   string
		reason string
	}{
		"packaging": {with(busy(stages.Packaging), func(f *Facts) { f.Stages.Recent.CPU = 20 * time.Second }), api.LagPackaging,
			"28 % of the time, at 91 % of a processor. Hosts write 10 MiB/s, 5.0 MiB/s of that is committed"},
		"packaging without a processor": {with(busy(stages.Packaging), func(f *Facts) { f.Stages.Recent.CPU = 2 * time.Second }), api.LagPackaging,
			"got 9 % of a processor"},
		"packaging waits for a full link": {with(busy(stages.Packaging), func(f *Facts) { f.Line.Use = rpc.LineFull }), api.LagLink,
			"sending took 30 % of the time"},
		"outage": {with(busy(stages.Link), func(f *Facts) { f.Line.Use = rpc.LineStalled }), api.LagLink,
			"has carried nothing"},
		"gateway's disk": {busy(stages.Log), api.LagGatewayDisk, "gateway's own disk"},
		"link":           {busy(stages.Link), api.LagLink, "it carried 2.7 MiB/s; the hosts' current writes need 2.0 MiB/s after packaging"},
		"own limit":      {with(busy(stages.Link), func(f *Facts) { f.Limit = &api.Limit{InForce: "512kbit"} }), api.LagLink, "its own bandwidth limit of 512kbit"},
		"shared limit": {with(busy(stages.Link), func(f *Facts) { f.Limit = &api.Limit{InForce: "1Mbit", Shared: true} }), api.LagLink,
			"the gateway's bandwidth limit of 1Mbit"},
		"provider's disk": {busy(stages.ProviderDisk), api.LagProviderDisk, "provider's disk"},
		"quorum":          {busy(stages.Quorum), api.LagQuorum, "waiting for other nodes"},
		"source":          {with(busy(stages.Link), func(f *Facts) { f.Lag = 2 * time.Second }), api.LagSource, "not behind"},
		"all committed":   {with(busy(stages.Link), func(f *Facts) { f.Lag = 0 }), api.LagSource, "everything that hosts wrote is committed"},
		"off":             {with(busy(stages.Link), func(f *Facts) { f.Shipping = false }), api.LagOff, "replication is off"},
		"blocked":         {with(busy(stages.Link), func(f *Facts) { f.State, f.Reason = replicate.Blocked, "parted" }), api.LagOperator, "parted"},
		"damage":          {with(busy(stages.Link), func(f *Facts) { f.State, f.Damage = replicate.Connecting, errors.New("bad sector") }), api.LagOperator, "bad sector"},
		"no quorum":       {with(busy(stages.Link), func(f *Facts) { f.Trouble, f.Reachable = noQuorum, 1 }), api.LagQuorum, "1 of 3 nodes are online"},
		"few replicas":    {with(busy(stages.ProviderDisk), func(f *Facts) { f.Refused, f.Nodes, f.Reachable = rpc.ErrNoQuorum, 5, 3 }), api.LagQuorum, "store the group have no quorum"},
		"half of four":    {with(busy(stages.Link), func(f *Facts) { f.Nodes, f.Reachable = 4, 2 }), api.LagQuorum, "no quorum"},
		"out of reach":    {with(busy(stages.Quorum), func(f *Facts) { f.Trouble = refused }), api.LagLink, "connection refused"},
		"no session":      {with(busy(stages.Quorum), func(f *Facts) { f.State, f.Reason = replicate.Connecting, "no route" }), api.LagLink, "no route"},
		"bytes in queue":  {with(waiting, func(f *Facts) { f.Queued = 1 }), api.LagLink, "link to the provider"},
		"no answer":       {with(waiting, func(f *Facts) { f.Stages.Epochs = 0 }), api.LagProviderDisk, "provider's disk"},
		"as before": {with(waiting, func(f *Facts) { f.Stages.Recent.Times[stages.Link] = time.Second }), api.LagLink,
			"link to the provider"},
	} {
		got := Explain(tc.facts)
		if got.Bottleneck != tc.want || !strings.Contains(got.Reason, tc.reason) {
			t.Errorf("%s: %s: %s\nwant %s: … %s …", name, got.Bottleneck, got.Reason, tc.want, tc.reason)
		}
		if (got.Action == "") != (got.Bottleneck == api.LagSource) {
			t.Errorf("%s: what to do is %q", name, got.Action)
		}
	}
}

func TestFigures(t *testing.T) {
	f := behind(map[stages.Stage]float64{stages.Idle: 30, stages.Packaging: 10, stages.Link: 20})
	f.Stages.Last.HostBytes, f.Stages.Last.Times[stages.Link] = 5<<20, time.Second
	got := Explain(f)
	if got.WindowSeconds != 60 || !got.Behind || got.CatchUp != -1 || !got.ObjectiveMet {
		t.Errorf("%+v", got)
	}

	sum := 0.0
	for _, s := range got.Stages {
		sum += s.Share
		want := map[string]float64{"packaging": 30 << 20, "link": 15 << 20}[s.Stage]
		if s.Capacity != want {
			t.Errorf("%s could carry %v, want %v", s.Stage, s.Capacity, want)
		}
	}

	if sum < 0.999 || sum > 1.001 {
		t.Errorf("shares add up to %v", sum)
	}

	f.Stages.Last.HostBytes, f.Objective = 16<<20, 30*time.Second
	if got = Explain(f); got.CatchUp != 100 || got.ObjectiveMet {
		t.Errorf("catches up in %v s, want 600 MiB / 6 MiB/s; objective met: %v", got.CatchUp, got.ObjectiveMet)
	}
}

func TestOnlyAFullLinkShouldBeFaster(t *testing.T) {
	for use, reason := range map[rpc.LineUse]string{
		rpc.LineIdle:  "not full at present, and a round trip takes 100ms",
		rpc.LineLossy: "loses 1.0 % of the packets",
		rpc.LineFull:  "sending took",

		rpc.LineStarting: "not known yet",
		rpc.LineResumed:  "not known yet",
	} {
		f := behind(map[stages.Stage]float64{stages.Link: 30})
		f.Line = rpc.LineFigures{Use: use, RoundTrip: 100 * time.Millisecond, Loss: 0.01}
		got := Explain(f)
		if !strings.Contains(got.Reason, reason) || strings.Contains(got.Action, "faster link") != (use == rpc.LineFull) {
			t.Errorf("use %d: %s\ndo: %s", use, got.Reason, got.Action)
		}

		limited, local := f, f
		limited.Limit = &api.Limit{InForce: "2Mbit", Shared: true}
		local.Line.Local = true
		for cause, f := range map[string]Facts{"limit of 2Mbit": limited, "on this computer": local} {
			if got := Explain(f); !strings.Contains(got.Reason, cause) || strings.Contains(got.Action, "faster link") {
				t.Errorf("use %d: %s\ndo: %s", use, got.Reason, got.Action)
			}
		}
	}
}

func TestNoEstimateFromAnInterruptedRate(t *testing.T) {
	for name, tc := range map[string]struct {
		use   rpc.LineUse
		rate  float64
		known bool
	}{
		"steady":              {rpc.LineFull, 50e3, true},
		"during an outage":    {rpc.LineStalled, 50e3, false},
		"after an outage":     {rpc.LineResumed, 50e3, false},
		"behind other groups": {rpc.LineFull, 44, false},
	} {
		f := behind(nil)
		f.Dirtying = 0
		f.Line.Use = tc.use
		f.Stages.UnderWay = stages.Progress{HostBytes: f.Waiting, Packaged: 1, Made: 1e6, LinkRate: tc.rate}
		if got := Explain(f).CatchUp; (got != notKnown) != tc.known {
			t.Errorf("%s: catches up in %v s", name, got)
		}
	}
}
