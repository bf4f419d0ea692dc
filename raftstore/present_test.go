package raftstore

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// listing is a store.Copies that records every disk that it was ever told to keep.
type listing struct {
	store.Copies
	mu   sync.Mutex
	told bool
	ever []replica.DiskSpec
}

func (l *listing) SetDisks(specs []replica.DiskSpec) {
	l.mu.Lock()
	l.told, l.ever = true, append(l.ever, specs...)
	l.mu.Unlock()
	l.Copies.SetDisks(specs)
}

// A node replays the addition of a disk and, hundreds of entries later, its detachment, after
// losing its Raft directory or after being down. It must never write to that disk, on which a guest
// may be running.
//
//weir:extra
func TestDisksOfThePast(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")

	calls := rpc.NewProviderClient(g.cl)
	for _, lost := range []bool{true, false} {
		at := c.follower()
		r, err := calls.AddDisk(g.ctx(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
			Group:      g.group.UUID[:],
			Volume:     g.volume.UUID[:],
			VolumeName: "v",
			Node:       at,
			Kind:       "raw",
			Place:      filepath.Join(t.TempDir(), "disk"),
		}})
		if err != nil {
			t.Fatal(err)
		}

		c.stop(at)
		if lost {
			if err := os.RemoveAll(filepath.Join(c.dir, at, "raft")); err != nil {
				t.Fatal(err)
			}
		}

		for range 2 * consensus.AppendEntriesMax {
			g.commit("")
		}

		if _, err := calls.RemoveDisk(g.ctx(), &rpc.RemoveDiskRequest{Id: r.GetDisk().GetId()}); err != nil {
			t.Fatal(err)
		}

		last, _ := g.commit("")
		l := &listing{}
		opt := c.options(at)
		opt.copies = func(n *Node) (store.Copies, error) {
			var err error
			l.Copies, err = c.openFakeCopies(n)
			return l, err
		}

		c.openWith(at, opt)
		testenv.Until(t, "the node is at the present", func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.told && c.nodes[at].has(last.Point())
		})

		if len(l.ever) > 0 {
			t.Errorf("lost %v: a disk followed that was detached: %+v", lost, l.ever)
		}
	}
}

// A restarted node deletes its copy of a group that it left while stopped. It keeps the copy of a
// group that the cluster does not know.
func TestLeftGroupIsForgotten(t *testing.T) {
	c := startRealCluster(t, 1)
	w := newWriter(t, c.gateway(), 1<<20, 1)
	w.mustOpen()
	w.sameEverywhere(c, w.epoch(""))
	n := c.nodes["n1"]
	unknown := ident.GroupID{UUID: ident.NewUUID()}
	got := map[ident.GroupID][]replica.Entry{}
	l := store.NewApplyNotifier("another", n.store.Deleter, leftCopies{n.store.Copies, []ident.GroupID{w.group, unknown}, got}, n.log)
	n.raft.Read(l.Restored)
	l.Take(true)()

	if kept, told := got[w.group]; !told || len(kept) > 0 {
		t.Errorf("of a group that was left the copies hear %v, %v", kept, told)
	}
	if _, told := got[unknown]; told {
		t.Error("a group that the cluster does not know is forgotten")
	}
	if !slices.Contains(n.store.Copies.Groups(), w.group) {
		t.Error("the copies do not name their groups")
	}
}

type leftCopies struct {
	store.Copies
	groups []ident.GroupID
	kept   map[ident.GroupID][]replica.Entry
}

func (l leftCopies) Groups() []ident.GroupID { return l.groups }

func (l leftCopies) Reconcile(g ident.GroupID, kept []replica.Entry) { l.kept[g] = kept }
