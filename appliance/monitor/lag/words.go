package lag

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/target/shell"
)

// lowUtilization is the processor utilization below which packaging counts as waiting for the disk
// or for a processor.
const lowUtilization = 0.6

// describeBottleneck returns a description of the bottleneck, with figures, and a suggested action.
func (f *Facts) describeBottleneck(bottleneck string, t stages.Times) (reason, action string) {
	switch bottleneck {
	case api.LagOff:
		return "replication is off: nothing is sent", "start the gateway with --replication on"
	case api.LagOperator:
		if f.Damage != nil {
			return "replication has stalled: " + f.Damage.Error(), replicate.DamageAdvice
		}
		return "replication has stalled: " + f.Reason, api.Step("to see what you can decide", "weir group show "+shell.Word(f.Group))
	case api.LagSource:
		return f.describeCaughtUp(t), ""
	case api.LagPackaging:
		return f.packaging(t)
	case api.LagGatewayDisk:
		return fmt.Sprintf("the gateway's own disk: recording commits took %s of the time", percentOf(t, stages.Log)) + f.rates(),
			"find out what else uses the disk of the data directory, or move the directory to a faster disk"
	case api.LagLink:
		return f.link(t)
	case api.LagProviderDisk:
		if f.outOfSpace() {
			return f.describeSpace()
		}
		return fmt.Sprintf("the provider's disk: syncing the data that was sent took %s of the time", percentOf(t, stages.ProviderDisk)) + f.rates(),
			api.Step("find out what else uses that disk, or replace it with a faster one; to measure it, run on the provider node", "weir doctor")
	}

	return f.quorum(t)
}

// describeCaughtUp returns the description for a group that is not behind.
func (f *Facts) describeCaughtUp(t stages.Times) string {
	if f.FirstCopy {
		return fmt.Sprintf("its first copy is not complete: replication waited for the source %s of the time", percentOf(t, stages.Idle))
	}
	if f.Lag <= 0 {
		return "it is not behind: everything that hosts wrote is committed"
	}
	return fmt.Sprintf("it is not behind: epochs are sealed every %v, and replication waited for hosts %s of the time", f.Interval, percentOf(t, stages.Idle))
}

func (f *Facts) packaging(t stages.Times) (reason, action string) {
	cpu := 0.0
	if d := t[stages.Packaging]; d > 0 {
		cpu = float64(f.Stages.Recent.CPU) / float64(d)
	}
	reason = fmt.Sprintf("packaging on the gateway: it took %s of the time", percentOf(t, stages.Packaging))
	if cpu < lowUtilization {
		return reason + fmt.Sprintf(" and got %.0f %% of a processor; otherwise it waited for the disk or for a processor", 100*cpu) + f.rates(),
			"look for other load on the gateway and its disk, because packaging yields to it"
	}
	return reason + fmt.Sprintf(", at %.0f %% of a processor", 100*cpu) + f.rates(),
		api.Step("a faster processor helps, and up to five cores for new data; to spend less time on packaging", "weir volume sensitivity VOLUME fast")
}

func (f *Facts) link(t stages.Times) (reason, action string) {
	if f.Trouble.LeaderUnreachable() {
		return f.Trouble.Err.Error(), api.LeaderUnreachableAction
	}

	if f.unreachable() {
		reason = "no provider is reachable"
		if err := f.Trouble.Err; err != nil {
			reason = fmt.Sprintf("no provider is reachable: %s", rpc.Cause(err))
		} else if f.Reason != "" {
			reason += ": " + f.Reason
		}
		return reason, api.Steps(api.ReconnectAction, "if all nodes have moved, start the gateway with --providers HOST:PORT of one that is running")
	}

	if f.Line.Use == rpc.LineStalled && !f.Line.Local {
		return "the link to the provider has carried nothing for several seconds",
			"check the network and the provider node; sending resumes automatically"
	}

	if f.onlyAwaitsTurn() {
		return "its first copy is waiting for its turn, because the gateway sends one first copy at a time",
			api.Step("to see the progress of all first copies", "weir status")
	}
	if f.Limit != nil {
		return f.limited()
	}

	reason = fmt.Sprintf("the link to the provider: sending took %s of the time", percentOf(t, stages.Link))
	if d := t[stages.Link].Seconds(); d > 0 && f.Stages.Recent.PackBytes > 0 {
		reason += fmt.Sprintf(", it carried %s/s", size(float64(f.Stages.Recent.PackBytes)/d))
	}
	if host := f.Stages.Recent.HostBytes; host > 0 && f.Dirtying > 0 {
		reason += fmt.Sprintf("; the hosts' current writes need %s/s after packaging", size(f.Dirtying*float64(f.Stages.Recent.PackBytes)/float64(host)))
	}

	// Time spent on the link does not show that the link is full.
	fewerBytes := api.Step("to send fewer bytes", "weir volume sensitivity VOLUME thorough")
	switch use := f.Line.Use; {
	case f.Line.Local:
		reason += "; the node runs on this computer, so the network is not the cause"
		action = "look for other load on this computer's processors and disks"
	case use == rpc.LineStarting || use == rpc.LineResumed:
		reason += "; sending has only just started or resumed, so it is not known yet whether the link is full"
		action = api.Step("to see what limits it, run in ten seconds", "weir group lag "+shell.Word(f.Group))
	case use == rpc.LineIdle:
		reason += fmt.Sprintf("; the link is not full at present, and a round trip takes %v", f.Line.RoundTrip.Round(time.Millisecond))
		action = api.Step("more bandwidth would not help now; if the lag does not shrink, look for a long round trip or lost packets in the line \"link\" of",
			"weir status")
	case use == rpc.LineLossy:
		reason += fmt.Sprintf("; the link loses %.1f %% of the packets although it is not congested", 100*f.Line.Loss)
		action = api.Steps(api.Step("find out where the packets are lost; Weir copes with the loss only if the kernel has BBR, which this loads",
			"modprobe tcp_bbr"), fewerBytes)
	default:
		action = api.Steps(fewerBytes, api.Step("to estimate the effect of a faster link", "weir plan"))
	}
	return reason + f.rates(), action
}

// limited describes a group that its bandwidth limit holds back.
func (f *Facts) limited() (reason, action string) {
	reason = "it is held back by its own bandwidth limit of " + f.Limit.InForce
	action = api.Step("to raise or remove the limit for this group", "weir group limit unlimited "+shell.Word(f.Group))
	if f.Limit.Shared {
		action = api.Step("to raise or remove the gateway's limit", "weir group limit unlimited --all")
		reason = "it is held back by the gateway's bandwidth limit of " + f.Limit.InForce + ", which it shares with the other groups"
	}
	if !f.Limit.Until.IsZero() {
		reason += ", until " + api.TimeText(f.Limit.Until)
	}
	return reason + f.rates(), action
}

func (f *Facts) describeSpace() (reason, action string) {
	if errors.Is(f.Refused, rpc.ErrQuota) {
		return "the provider accepts no new points: " + f.Refused.Error(), api.QuotaAction(f.Group)
	}

	var reasons []string
	action = api.FullNodeAction
	for _, x := range f.faults(api.FaultNodeFull) {
		reasons = append(reasons, x.Reason)
	}

	if len(reasons) > 0 {
		return strings.Join(reasons, "; "), action
	}
	if away := f.faults(api.FaultBucket); len(away) > 0 {
		return "the queue for the bucket is full: " + away[0].Reason, away[0].Action
	}
	return fmt.Sprintf("the provider has no free space: %v", f.Refused), action
}

func (f *Facts) quorum(t stages.Times) (reason, action string) {
	action = api.Step("start any unreachable nodes, or check the network between the nodes; to list them", "weir cluster status")
	if lost := f.faults(api.FaultMajority); len(lost) > 0 {
		action = lost[0].Action
	}

	if f.quorumLost() {
		reason = "the provider cluster has no quorum"
		if f.majorityOnline() && errors.Is(f.Refused, rpc.ErrNoQuorum) {
			reason = "the nodes that store the group have no quorum"
		}
		if f.Nodes > 0 {
			reason += fmt.Sprintf(": %d of %d nodes are online", f.Reachable, f.Nodes)
		}
		if err := f.Trouble.Err; err != nil {
			reason += fmt.Sprintf(", since %s: %v", api.TimeText(f.Trouble.Since), err)
		}
		return reason, action
	}

	reason = fmt.Sprintf("the provider cluster's quorum: waiting for other nodes took %s of the time", percentOf(t, stages.Quorum)) + f.rates()
	if f.Nodes > 0 && f.Reachable < f.Nodes {
		reason += fmt.Sprintf("; %d of %d nodes are online", f.Reachable, f.Nodes)
	}
	return reason, action
}

// rates returns a sentence with the write rate and the commit rate, or "" if the group is idle.
func (f *Facts) rates() string {
	if f.Dirtying < 1 && f.Draining < 1 {
		return ""
	}
	return fmt.Sprintf(". Hosts write %s/s, %s/s of that is committed", size(f.Dirtying), size(f.Draining))
}

func percentOf(t stages.Times, s stages.Stage) string {
	all := t.Sum()
	if all <= 0 {
		return "0 %"
	}
	return fmt.Sprintf("%.0f %%", 100*float64(t[s])/float64(all))
}

func size(n float64) string { return humanize.IBytes(uint64(max(n, 0))) }
