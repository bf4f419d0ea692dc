package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const (
	// removableTimeout is how long the other replicas get to ingest the committed points before a
	// removal is refused.
	removableTimeout = 8 * time.Second
	removablePoll    = 100 * time.Millisecond
)

// awaitRemovable waits until the member called name can be removed safely: for each of its groups,
// enough other replicas (a quorum, or all that remain) must have verified the current head.
// Otherwise it returns an error, because after the removal the loss of one more node could lose
// committed points (G4).
func (ms *Membership) awaitRemovable(ctx context.Context, name string) error {
	newest := ms.newestOf(name)
	for until := time.Now().Add(removableTimeout); ; {
		ms.reports.Collect(ms.ctx) // not ctx: canceling it would make all members look unreachable
		err := ms.checkReplicated(name, newest)
		if err == nil || time.Now().After(until) || backoff.Sleep(ctx, removablePoll) != nil {
			return err
		}
	}
}

// newestOf returns the head's number for each group of which the member is a replica.
func (ms *Membership) newestOf(name string) map[ident.GroupID]uint64 {
	newest := map[ident.GroupID]uint64{}
	ms.raft.Read(func(s *meta.State) {
		for _, g := range s.Groups() {
			if g.Points > 0 && slices.Contains(g.Replicas, name) {
				newest[g.ID] = g.Number
			}
		}
	})
	return newest
}

// checkReplicated returns an error for the first group that has a point on too few replicas other
// than the member called name.
func (ms *Membership) checkReplicated(name string, newest map[ident.GroupID]uint64) (err error) {
	ms.raft.Read(func(s *meta.State) {
		nodes := NodeIDs(s)
		for _, g := range s.Groups() {
			number, has := newest[g.ID]
			if err != nil || !has || !slices.Contains(g.Replicas, name) {
				continue
			}
			err = cmp.Or(ms.lackingOf(g, name, number, nodes), ms.checkNotSoleHolder(s, g, name))
		}
	})
	return err
}

// checkNotSoleHolder returns an error if the member is the only reachable replica that has some
// older points of the group.
func (ms *Membership) checkNotSoleHolder(s *meta.State, g meta.Group, name string) error {
	n := ms.reports.CountUnavailable(s, g, without(g.Replicas, name))
	if n == 0 {
		return nil
	}
	return fmt.Errorf("%w: without node %s, no online node has %d of the points of group %s; first replace a node that lacks them, or force "+
		"the removal, after which they cannot be read; %s", rpc.ErrInUse, name, n, g.Name,
		shell.Step("to see which nodes lack them, run", "weir cluster status"))
}

func (ms *Membership) lackingOf(g meta.Group, name string, number uint64, nodes map[string]string) error {
	have, others := 0, []string(nil)
	for _, other := range g.Replicas {
		id := nodes[other]
		switch at := ms.reports.Verified(id, g.ID); {
		case other == name:
		case !ms.reports.IsReachable(id):
			others = append(others, other+" does not answer")
		case at < number:
			others = append(others, fmt.Sprintf("%s has ingested point %d", other, at))
		default:
			have++
		}
	}

	need := min(meta.Quorum(len(g.Replicas)), len(g.Replicas)-1)
	if have >= need {
		return nil
	}

	return fmt.Errorf("%w: without node %s, point %d of group %s is complete on %d nodes, but must be on %d (%s); wait until they have it, "+
		"or force the removal, after which the loss of one more node can lose committed points", rpc.ErrInUse, name, number, g.Name, have, need, strings.Join(others, ", "))
}
