package rpc

import (
	"context"
	"testing"
)

func TestLongListIsNotSent(t *testing.T) {
	send := func(reply any) error {
		_, err := limitLists(t.Context(), nil, nil, func(context.Context, any) (any, error) { return reply, nil })
		return err
	}

	for _, n := range []int{listedNodes, listedNodes + 1} {
		if err := send(&StatusReply{Groups: []*GroupStatus{{}, {Replicas: make([]string, n)}}}); (err != nil) != (n > listedNodes) {
			t.Errorf("%d items: %v", n, err)
		}
	}

	d := &Damage{Ends: make([]uint64, 100_000)}
	if err := send(&ScrubReply{Nodes: []*NodeScrub{{Damages: []*Damage{d}}}}); err != nil || len(d.Ends) != cutLimits["Damage.ends"] {
		t.Errorf("%d items are sent: %v", len(d.Ends), err)
	}
}
