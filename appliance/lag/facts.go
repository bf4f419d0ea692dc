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

// Facts is what is known of a group at one moment.
type Facts struct {
	Now       time.Time
	Group     string
	Shipping  bool            // replication is on
	State     replicate.State // of the shipper
	Reason    string          // why, when it does not follow
	Damage    error           // on the gateway, that keeps an epoch from being packaged
	Lag       time.Duration   // age of the oldest write that is not committed
	Interval  time.Duration   // between two seals
	Objective time.Duration   // recovery point objective; 0: none

	Waiting  int64   // bytes of hosts that are not committed
	Overflow bool    // more wait, which have left the log
	Dirtying float64 // bytes per second that hosts write
	Draining float64 // bytes per second of that which are committed

	Stages  stages.Reading
	Trouble rpc.Trouble // why calls are tried again
	Queued  int64       // bytes that the kernel holds for the link

	Nodes, Reachable int // provider nodes, and those that answer; 0 and 0: not known

	Refused error              // why the provider takes in no points; nil: it does
	Faults  []api.ClusterFault // of the provider nodes
}

// slack is what a lag may have beyond two intervals before a group counts as behind: a commit takes its time too.
const slack = time.Second

// lags reports whether the lag is longer than sealing and one epoch on its way explain.
func (f *Facts) lags() bool { return f.Lag > 2*f.Interval+slack }

// quorumLost reports whether too few nodes answer to agree on anything.
func (f *Facts) quorumLost() bool {
	return f.Trouble.Err != nil && f.Trouble.Quorum || f.Nodes > 0 && f.Reachable > 0 && f.Reachable <= f.Nodes/2
}

// noRoom reports whether points wait for room at the provider: on the disks of its nodes, or in the group's quota.
func (f *Facts) noRoom() bool {
	refused := errors.Is(f.Refused, rpc.ErrFull) || errors.Is(f.Refused, rpc.ErrQuota)
	return refused && f.Trouble.Err == nil || 2*len(f.faults(api.FaultNodeFull)) > f.Nodes // full nodes elect no leader either
}

// faults are those of one kind.
func (f *Facts) faults(kind string) []api.ClusterFault {
	return slices.DeleteFunc(slices.Clone(f.Faults), func(x api.ClusterFault) bool { return x.Kind != kind })
}

// unreachable reports whether no provider is reached.
func (f *Facts) unreachable() bool {
	return !f.quorumLost() && (f.Trouble.Err != nil || f.State == replicate.Connecting)
}

// times returns the times of the window, with what is under way given to the stage that it looks like.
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
		t[stages.Link] += open // as its predecessors
	default:
		t[stages.ProviderDisk] += open // it has everything, and does not answer
	}
	return t
}
