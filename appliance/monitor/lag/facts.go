package lag

import (
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// Facts holds the measurements of one group at one moment.
type Facts struct {
	Now       time.Time
	Group     string
	Shipping  bool            // replication is on
	State     replicate.State // of the shipper
	Reason    string          // why the shipper is not replicating, if it is not
	Damage    error           // damage on the gateway that prevents packaging an epoch
	Lag       time.Duration   // age of the oldest write that is not committed
	Interval  time.Duration   // duration of an epoch
	Objective time.Duration   // recovery point objective; 0: none

	Waiting  int64   // host bytes that are not yet committed
	Expected int64   // pack bytes that the tags predict for them
	Overflow bool    // further uncommitted writes have overflowed from the log
	Dirtying float64 // bytes per second that hosts write
	Draining float64 // host bytes per second that are committed

	FirstCopy  bool // a first copy or a first sync is not complete, which Lag does not show
	AwaitsTurn bool // it waits for another group's first copy

	Stages  stages.Reading
	Trouble rpc.RetryReason // why calls are being retried
	Queued  int64           // bytes that are queued for the link
	Line    rpc.LineFigures // of all groups together

	Limit *api.Limit // the bandwidth limit, if it has recently delayed the group's traffic

	Nodes, Reachable int // total and reachable provider nodes; both 0: unknown

	Refused error              // why the provider refuses recovery points; nil if it accepts them
	Faults  []api.ClusterFault // of the provider nodes
}

// slack is the time allowed for a commit. A group is behind when its lag exceeds two intervals plus
// slack.
const slack = time.Second

// lags reports whether the lag is longer than it takes to seal and transfer one epoch.
func (f *Facts) lags() bool { return f.Lag > 2*f.Interval+slack }

// hasBacklog reports whether the group has more to send than its newest epoch.
func (f *Facts) hasBacklog() bool { return f.lags() || f.FirstCopy }

// onlyAwaitsTurn reports whether nothing but the group's first copy is waiting, and that for its turn.
func (f *Facts) onlyAwaitsTurn() bool { return f.AwaitsTurn && !f.lags() }

// quorumLost reports whether too few nodes are reachable to form a quorum, of the cluster or of the
// group's replicas.
func (f *Facts) quorumLost() bool {
	retrying := f.Trouble.Err != nil && f.Trouble.Quorum
	refused := f.Trouble.Err == nil && errors.Is(f.Refused, rpc.ErrNoQuorum)
	minority := f.Reachable > 0 && !f.majorityOnline()
	return retrying || refused || minority
}

// majorityOnline reports whether most of the cluster's nodes are known to be reachable.
func (f *Facts) majorityOnline() bool { return f.Reachable > f.Nodes/2 }

// outOfSpace reports whether replication is waiting for space on the nodes' disks or in the group's
// quota.
func (f *Facts) outOfSpace() bool {
	refused := errors.Is(f.Refused, rpc.ErrFull) || errors.Is(f.Refused, rpc.ErrQuota)
	return refused && f.Trouble.Err == nil || 2*len(f.faults(api.FaultNodeFull)) > f.Nodes // a full majority cannot elect a leader either
}

// faults returns the cluster faults of the given kind.
func (f *Facts) faults(kind string) []api.ClusterFault {
	return slices.DeleteFunc(slices.Clone(f.Faults), func(x api.ClusterFault) bool { return x.Kind != kind })
}

// unreachable reports whether the provider nodes, or their leader, cannot be reached.
func (f *Facts) unreachable() bool {
	return !f.quorumLost() && (f.Trouble.Err != nil || f.State == replicate.Connecting)
}

// linkIsBusy reports whether the data of any group has recently waited for the link.
func (f *Facts) linkIsBusy() bool {
	return !f.Line.Local && f.Line.Use != rpc.LineIdle && f.Line.Use != rpc.LineStarting
}

// times returns the time per stage in the window, and assigns the time of an unfinished transfer to
// its most likely stage.
func (f *Facts) times() stages.Times {
	t := f.Stages.Recent.Times
	open := t[stages.Sending]
	t[stages.Sending] = 0

	switch {
	case f.quorumLost():
		t[stages.Quorum] += open
	case f.unreachable(), f.Queued > 0, f.Stages.UnderWay.OnLink():
		t[stages.Link] += open
	case open > 0 && f.Stages.Epochs > 0 && t[stages.ProviderDisk] < t[stages.Link]:
		t[stages.Link] += open // like the previous epochs
	default:
		t[stages.ProviderDisk] += open // the provider has all the data but has not replied
	}

	// All groups share the buffers for packaging, and a busy link keeps them occupied.
	packaging, cpu := t[stages.Packaging], f.Stages.Recent.CPU
	if f.linkIsBusy() && float64(cpu) < lowUtilization*float64(packaging) {
		t[stages.Link] += packaging - cpu
		t[stages.Packaging] = cpu
	}

	return t
}
