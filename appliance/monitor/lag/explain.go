package lag

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/stages"
)

// bottlenecks lists the stages that can delay a group, with their names in the API.
var bottlenecks = []struct {
	stage stages.Stage
	name  string
}{
	{stages.Packaging, api.LagPackaging}, {stages.Log, api.LagGatewayDisk}, {stages.Link, api.LagLink},
	{stages.ProviderDisk, api.LagProviderDisk}, {stages.Quorum, api.LagQuorum},
}

// Explain reports a group's lag, its bottleneck and a suggested action.
func Explain(f Facts) api.Lag {
	t := f.times()
	out := api.Lag{
		Group:            f.Group,
		At:               f.Now,
		LagSeconds:       f.Lag.Seconds(),
		Behind:           f.lags(),
		ObjectiveSeconds: f.Objective.Seconds(),
		ObjectiveMet:     f.Objective <= 0 || f.Lag <= f.Objective,
		WindowSeconds:    t.Sum().Seconds(),
		Epochs:           f.Stages.Epochs,
		HostBytes:        f.Stages.Recent.HostBytes,
		PackBytes:        f.Stages.Recent.PackBytes,
		WaitingBytes:     f.Waiting,
		ExpectedBytes:    f.Expected,
		Overflow:         f.Overflow,
		DirtyingBytes:    f.Dirtying,
		DrainingBytes:    f.Draining,
		Stage:            f.Stages.Stage.String(),
		StageSeconds:     f.Stages.For.Seconds(),
		PackagingCPU:     f.Stages.Recent.CPU.Seconds(),
		QueuedBytes:      f.Queued,
		NodesReachable:   f.Reachable,
		Nodes:            f.Nodes,
	}

	out.Stages = describe(t, f.Stages.Recent.HostBytes)
	out.Bottleneck = f.bottleneck(t)
	if out.Behind && out.Bottleneck != api.LagOff {
		out.CatchUp = f.catchUp()
	}

	out.Reason, out.Action = f.describeBottleneck(out.Bottleneck, t)
	return out
}

// bottleneck returns the API name of the stage that limits the group's replication rate.
func (f *Facts) bottleneck(t stages.Times) string {
	switch {
	case !f.Shipping:
		return api.LagOff
	case f.State == replicate.Blocked || f.State == replicate.Fenced || f.State == replicate.Stopped || f.Damage != nil:
		return api.LagOperator
	case f.hasBacklog() && f.outOfSpace():
		return api.LagProviderDisk
	case f.hasBacklog() && f.quorumLost():
		return api.LagQuorum
	case f.hasBacklog() && f.unreachable(), f.onlyAwaitsTurn():
		return api.LagLink
	case !f.hasBacklog():
		return api.LagSource
	case f.Stages.Stage == stages.Sending && f.Stages.For > 2*slack && f.Stages.UnderWay.OnLink():
		return api.LagLink // regardless of what delayed earlier epochs
	case !f.lags() && 2*t[stages.Idle] > t.Sum():
		return api.LagSource // a first copy that is slow to read
	}

	name, most := api.LagSource, time.Duration(0)
	for _, b := range bottlenecks {
		if t[b.stage] > most {
			name, most = b.name, t[b.stage]
		}
	}

	return name
}

// describe lists each stage with its share of the time, and the host bytes per second that it could
// handle alone.
func describe(t stages.Times, hostBytes int64) []api.LagStage {
	all := t.Sum().Seconds()
	var out []api.LagStage
	for _, s := range stages.All {
		x := api.LagStage{Stage: s.String(), Seconds: t[s].Seconds()}
		if all > 0 {
			x.Share = x.Seconds / all
		}
		if x.Seconds > 0 && s != stages.Idle && s != stages.Connecting {
			x.Capacity = float64(hostBytes) / x.Seconds
		}
		out = append(out, x)
	}

	return out
}
