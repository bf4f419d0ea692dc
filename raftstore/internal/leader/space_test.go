package leader

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
)

// A group leaves a full node for the one with the most free space, but only if it fits there and
// all members know the command.
func TestPlacementFollowsFreeSpace(t *testing.T) {
	m, now := newStateModel(t), time.Now()
	for _, name := range []string{"n2", "n3"} {
		m.apply(&meta.SetNode{Node: meta.Node{Name: name, ID: name + "/1", Address: name + ":1"}})
	}

	free := map[string]uint64{}
	b := spaceBalancer{
		moving: now,
		report: func(id string) members.Report {
			return members.Report{
				DiskBytes: 100,
				FreeBytes: free[id[:2]],
				Stored:    map[ident.GroupID]uint64{m.g.group: 20 * m.s.Groups()[0].Number},
			}
		},
	}

	step := func(n1, n2, n3 uint64, want string) {
		t.Helper()
		free["n1"], free["n2"], free["n3"] = n1, n2, n3
		if p := b.plan(m.s, now); p != nil {
			m.apply(p)
		}
		if g := m.s.Groups()[0]; fmt.Sprint(g.Replicas, g.Joining) != want {
			t.Fatalf("replicas %v, joining %v; want %s", g.Replicas, g.Joining, want)
		}
	}

	m.apply(&meta.Prefer{Group: m.g.group, Nodes: []string{"n1"}})
	step(10, 90, 60, "[n1] []")
	m.apply(&meta.Upgrade{Level: meta.LevelInventory})
	step(25, 90, 60, "[n1] []")
	step(10, 90, 60, "[n2] []") // an empty group does not wait
	m.commit(now)
	step(10, 10, 60, "[n2] []")
	now = now.Add(settleTime)
	step(10, 10, 45, "[n2] []")
	step(10, 10, 60, "[n2] [n3]")
	step(90, 10, 60, "[n2] [n3]")

	var snapshot bytes.Buffer
	_, err := m.s.WriteTo(&snapshot)
	if err == nil {
		m.s, err = meta.Restore(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}

	m.apply(m.s.Promotion(m.g.group, "n3"))
	m.apply(m.s.SurplusRemoval(m.g.group))
	step(90, 90, 40, "[n3] []")
}
