package raftstore

import (
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/tests/testenv"
)

// A recovered cluster has its former leaf key, although only the store packs or the bucket are left.
//
//weir:extra
//weir:no-race
func TestRecoveryKeepsTheLeafKey(t *testing.T) {
	for name, withBucket := range map[string]bool{"packs": false, "bucket": true} {
		t.Run(name, func(t *testing.T) {
			s := newSharedStore(t, withBucket)
			key := s.leafKey()
			s.remove("n1/raft", "n1/replica/index", "n1/"+consensus.GroupNotes)
			if withBucket {
				s.remove("n1")
			} else {
				for i := range s.snapshots {
					s.snapshots[i].name = "" // the packs do not have the names
				}
			}

			_, err := s.recover(Force{})
			s.must(err)
			if got := s.leafKey(); got != key {
				t.Errorf("the cluster has %v, want %v", got, key)
			}
			s.c.start("n1")
			s.check("n1", nil)
		})
	}
}

// A recovery takes the key from the record of a point that it must drop.
func TestRecoveryTakesTheKeyOfADroppedPoint(t *testing.T) {
	s := &sharedStore{t: t, c: newTestCluster(t)}
	s.c.real = true
	s.must(s.c.openWith("n1", s.c.options("n1")).WaitReady(t.Context()))
	g := s.c.borrowingGateway("gw", sweepVolumeBytes, nil)
	g.Write(noise(1, 8<<10), 0)
	s.snapshot(g, "first")
	s.c.stop("n1")

	s.c.start("n1") // the next point gets another pack
	g.Write(noise(2, 8<<10), 16<<10)
	s.snapshot(g, "second")
	s.c.stop("n1")

	key := s.leafKey()
	s.takeAway(s.filesWith(1))
	s.remove("n1/raft", "n1/replica/index", "n1/"+consensus.GroupNotes)
	if out, err := s.recover(Force{AcceptLoss: true}); err != nil || out.Points != 0 {
		t.Fatalf("recovered %+v, %v", out.Outcome, err)
	}
	if got := s.leafKey(); got != key {
		t.Errorf("the cluster has %v, want %v", got, key)
	}
}

// leafKey returns the key of the cluster, which must be stopped and must have one.
func (s *sharedStore) leafKey() leaf.Key {
	n := s.c.start("n1")
	defer s.c.stop("n1")

	var key leaf.Key
	testenv.Until(s.t, "the cluster has a leaf key", func() bool {
		key = consensus.View(n.raft, (*meta.State).LeafKey)
		return !key.IsZero()
	})
	return key
}
