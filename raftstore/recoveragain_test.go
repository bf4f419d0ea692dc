package raftstore

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/tests/testenv"
)

// takeAway removes the files or objects that match, and returns a function that puts them back as
// the runbook says.
func (s *sharedStore) takeAway(match func(name string) bool) (putBack func()) {
	files := s.files()
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return !match(name) })

	for name := range files {
		if s.mem != nil {
			s.mem.Lose(name)
		} else {
			s.must(os.Remove(name))
		}
	}

	return func() {
		for name, b := range files {
			if s.mem != nil {
				s.must(s.mem.Put(s.t.Context(), name, b, false))
			} else {
				s.must(os.WriteFile(filepath.Join(s.c.dir, "n1", "replica", replica.OldStoreDir, filepath.Base(name)), b, 0o600))
			}
		}
	}
}

// filesWith matches the pack or object that has the content of a seed, and all files that describe
// it.
func (s *sharedStore) filesWith(seed uint64) func(name string) bool {
	var stems []string
	for name, b := range s.files() {
		if bytes.Contains(b, noise(seed, 64)) {
			stems = append(stems, filepath.Base(name)[:8])
		}
	}
	return func(name string) bool {
		return slices.ContainsFunc(stems, func(stem string) bool { return strings.HasPrefix(filepath.Base(name), stem) })
	}
}

// A recovery that would drop snapshots stops. If it is forced, and the node runs and gets new
// points, a second recovery with the missing files has all old and new snapshots.
//
//weir:extra
//weir:no-race
func TestRecoveryCanBeRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		withBucket bool
		seed       uint64 // of the missing content; 0 for the manifest of the first group
	}{
		"shared pack":   {false, 1},
		"later pack":    {false, 2},
		"shared object": {true, 1},
		"later object":  {true, 2},
		"manifest":      {true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSharedStore(t, c.withBucket)
			missing := s.filesWith(c.seed)
			if c.seed == 0 {
				missing = func(name string) bool { return strings.Contains(name, "/past/"+s.gateways[0].Group().String()) }
			}

			putBack := s.takeAway(missing)
			if s.remove("n1/raft", "n1/replica/index"); c.withBucket {
				s.remove("n1")
			}

			before := s.files()
			if out, err := s.recover(Force{RaftAside: true}); !errors.Is(err, ErrWouldDrop) || len(out.Dropped) == 0 {
				t.Fatalf("recovered %+v, %v", out.Outcome, err)
			}
			if made, _ := filepath.Glob(filepath.Join(s.c.dir, "n1", "replica", "index*", "*")); len(made) > 0 || !maps.EqualFunc(before, s.files(), bytes.Equal) {
				t.Fatalf("the recovery that stopped has changed files, or made %s", made)
			}

			_, err := s.recover(Force{AcceptLoss: true})
			s.must(err)
			s.runInBetween()
			putBack()
			_, err = s.recover(Force{RaftAside: true})
			s.must(err)
			s.c.start("n1")
			s.check("n1", nil)
		})
	}
}

// runInBetween lets the node get a new snapshot of the first group, replace its manifests and
// collect its garbage.
func (s *sharedStore) runInBetween() {
	s.c.start("n1")
	old, g := s.snapshots, s.gateways[0]
	s.snapshots = nil
	g.Write(noise(7, 8<<10), 16<<10)
	s.snapshot(g, "between")
	s.settle()
	s.snapshots = append(s.snapshots, old...)

	if s.mem != nil {
		s.mem.Pass(48 * time.Hour)
		var searches atomic.Int64
		s.mem.Fault(func(call, name string) error {
			if call == "list" && strings.HasSuffix(name, "/past/") {
				searches.Add(1)
			}
			return nil
		})
		testenv.Until(s.t, "the leader has searched for orphans", func() bool { return searches.Load() >= 2 })
	}

	s.c.stop("n1")
}

// An object that is missing during a recovery only has to be put back.
//
//weir:extra
//weir:no-race
func TestObjectReturnsAfterRecovery(t *testing.T) {
	s := newSharedStore(t, true)
	shared := s.filesWith(1)
	putBack := s.takeAway(func(name string) bool { return shared(name) && strings.Contains(name, "/packs/") })
	s.destroyed = noise(1, sharedBytes)
	if s.check(s.follow(stepRecoverPacks)) == 0 {
		t.Fatal("no block is lost")
	}
	putBack()
	if lost := s.check("n1", nil); lost > 0 {
		t.Errorf("%d blocks are still lost", lost)
	}
}

// The index is kept although no manifest lists its objects, as during the switch to a bucket.
//
//weir:extra
//weir:no-race
func TestRecoverWithoutManifests(t *testing.T) {
	s := newSharedStore(t, true)
	s.takeAway(func(name string) bool { return strings.Contains(name, "/past/") })
	s.check(s.follow(stepRecover))
}

//weir:extra
//weir:no-race
func TestPurgedGroupStaysPurged(t *testing.T) {
	s := newSharedStore(t, false)
	raft, purged := s.c.start("n1").raft, s.gateways[1].Group()
	s.gateways[1].Die()

	testenv.Eventually(t, "the group is purged", func() error {
		term := consensus.View(raft, func(s *meta.State) uint64 { g, _ := s.Group(purged); return g.Term })
		_, err := raft.Propose(&meta.DeleteGroup{Group: purged, Term: term})
		return err
	})

	testenv.Until(t, "the purge is noted", func() bool {
		b, _ := os.ReadFile(filepath.Join(s.c.dir, "n1", consensus.GroupNotes))
		notes, err := meta.Restore(bytes.NewReader(b))
		return err == nil && notes.Deleted(purged)
	})

	s.c.stop("n1")
	s.snapshots = slices.DeleteFunc(s.snapshots, func(w writtenSnapshot) bool { return w.point.Group == purged })
	s.check(s.follow(stepRecoverPacks))

	if groups := consensus.View(s.c.nodes["n1"].raft, (*meta.State).Groups); len(groups) != 1 {
		t.Errorf("the recovered groups are %+v", groups)
	}
}

// A scheduled scrub adds the summaries and the copies of catalogues that earlier releases did not
// write.
//
//weir:extra
//weir:no-race
func TestScrubAddsSecondCopies(t *testing.T) {
	for withBucket, part := range map[bool]string{false: "N.pack", true: "/packs/"} {
		s := newSharedStore(t, withBucket)
		s.takeAway(func(name string) bool {
			return strings.HasSuffix(name, ".heads") || strings.Contains(name, "/catalogues/")
		})
		n := s.c.start("n1")
		s.settle()
		_, err := n.store.Copies.ScrubLocal(t.Context(), replica.ScheduledScrub{})
		s.must(err)
		s.c.stop("n1")
		s.damage(part, damagetest.Delete, true, rand.New(rand.NewPCG(1, 1)), nil)
		s.check(s.follow(stepRecoverPacks))
	}
}

// A node that holds more than LocalMax keeps committing before it has uploaded anything, also after
// a restart. New content still counts against the limit.
//
//weir:no-race
func TestSwitchToBucketKeepsReplicating(t *testing.T) {
	s := newSharedStore(t, false)
	s.useBucket(256 << 10)
	s.mem.Away(true)

	for i, name := range []string{"switched", "restarted"} {
		s.must(s.c.start("n1").store.CheckBacklog())
		s.gateways[0].Write(noise(uint64(7+i), 160<<10), 0)
		s.snapshot(s.gateways[0], name)
		s.c.stop("n1")
	}

	if s.c.start("n1").store.CheckBacklog() == nil {
		t.Error("the limit does not apply to new content")
	}

	s.mem.Away(false)
	s.c.inBucket()
	s.check("n1", nil)
}
