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
)

// lowUtilization is the processor utilization below which packaging counts as waiting for the disk or for a processor.
const lowUtilization = 0.6

// describeBottleneck returns a description of the bottleneck, with figures, and a suggested action.
func (f *Facts) describeBottleneck(bottleneck string, t stages.Times) (reason, action string) {
	switch bottleneck {
	case api.LagOff:
		return "replication is off: nothing is sent", "start the gateway with --replication on"
	case api.LagOperator:
		if f.Damage != nil {
			return "replication stands still: " + f.Damage.Error(), replicate.DamageAdvice
		}
		return "replication stands still: " + f.Reason, "weir group show lists what can be decided"
	case api.LagSource:
		return f.describeCaughtUp(t), ""
	case api.LagPackaging:
		return f.packaging(t)
	case api.LagGatewayDisk:
		return fmt.Sprintf("the gateway's own disk: recording what is sent and what came of it took %s of the time", percentOf(t, stages.Log)) + f.rates(),
			"look for what else writes to the disk of the data folder, or put it on a faster one"
	case api.LagLink:
		return f.link(t)
	case api.LagProviderDisk:
		if f.outOfSpace() {
			return f.describeSpace()
		}
		return fmt.Sprintf("the provider's disk: waiting until what was sent is on stable storage took %s of the time", percentOf(t, stages.ProviderDisk)) + f.rates(),
			"weir doctor on the provider measures its disk; look for what else writes there, or move the data folder to a faster one"
	}
	return f.quorum(t)
}

// describeCaughtUp returns the description for a group that is not behind.
func (f *Facts) describeCaughtUp(t stages.Times) string {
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
		return reason + fmt.Sprintf(" and got %.0f %% of a processor; the rest it waited, for old content from the disk or for a processor", 100*cpu) + f.rates(),
			"look for other work on the gateway (packaging gives way to everything), and at the disk of the data folder"
	}
	return reason + fmt.Sprintf(", at %.0f %% of a processor", 100*cpu) + f.rates(),
		"weir volume sensitivity NAME fast makes it look less hard; a faster processor helps, and for new content up to five cores do"
}

func (f *Facts) link(t stages.Times) (reason, action string) {
	if f.unreachable() {
		reason = "no provider is reached"
		if err := f.Trouble.Err; err != nil {
			reason = fmt.Sprintf("no provider is reached: %s", rpc.Cause(err))
		} else if f.Reason != "" {
			reason += ": " + f.Reason
		}
		return reason, "look at the network and at the providers; it is tried again by itself, and in mode async hosts go on writing; " +
			"if all providers have moved, start the gateway with --providers HOST:PORT of one that runs"
	}
	reason = fmt.Sprintf("the link to the provider: bytes on their way took %s of the time", percentOf(t, stages.Link))
	if d := t[stages.Link].Seconds(); d > 0 && f.Stages.Recent.PackBytes > 0 {
		reason += fmt.Sprintf(", it carried %s/s", size(float64(f.Stages.Recent.PackBytes)/d))
	}
	if host := f.Stages.Recent.HostBytes; host > 0 && f.Dirtying > 0 {
		reason += fmt.Sprintf("; what hosts write now needs %s/s after packaging", size(f.Dirtying*float64(f.Stages.Recent.PackBytes)/float64(host)))
	}
	return reason + f.rates(), "weir volume sensitivity NAME thorough sends fewer bytes; weir plan says what a faster link would bring"
}

func (f *Facts) describeSpace() (reason, action string) {
	if errors.Is(f.Refused, rpc.ErrQuota) {
		return "the group is at its quota: " + f.Refused.Error(), "weir group quota raises it, weir snapshot retention keeps fewer points"
	}
	var reasons []string
	action = "make room on the disks of the provider nodes, delete snapshots, or shorten retention; it goes on by itself"
	for _, x := range f.faults(api.FaultNodeFull) {
		reasons = append(reasons, x.Reason)
	}
	if len(reasons) > 0 {
		return strings.Join(reasons, "; "), action
	}
	if away := f.faults(api.FaultBucket); len(away) > 0 {
		return "as much waits for the bucket as may: " + away[0].Reason, away[0].Action
	}
	return fmt.Sprintf("the provider has no room: %v", f.Refused), action
}

func (f *Facts) quorum(t stages.Times) (reason, action string) {
	action = "start the nodes that do not answer, or look at the network between the nodes: weir cluster status names them"
	if lost := f.faults(api.FaultMajority); len(lost) > 0 {
		action = lost[0].Action
	}
	if f.quorumLost() {
		reason = "the provider cluster has no quorum"
		if f.Nodes > 0 {
			reason += fmt.Sprintf(": %d of %d nodes answer", f.Reachable, f.Nodes)
		}
		if err := f.Trouble.Err; err != nil {
			reason += fmt.Sprintf(", since %s: %v", f.Trouble.Since.Format(time.TimeOnly), err)
		}
		return reason, action
	}
	reason = fmt.Sprintf("the provider cluster's quorum: waiting for other nodes took %s of the time", percentOf(t, stages.Quorum)) + f.rates()
	if f.Nodes > 0 && f.Reachable < f.Nodes {
		reason += fmt.Sprintf("; %d of %d nodes answer", f.Reachable, f.Nodes)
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
