package raftstore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/tests/testenv"
)

// sweepJob damages a file whose kind contains part.
type sweepJob struct {
	nodes int
	part  string
	how   damagetest.Damage
}

// sweepJobs returns all combinations of the cluster sizes, the parts and the damages that need no older version of a file.
func sweepJobs(sizes []int, parts ...string) (jobs []sweepJob) {
	for _, nodes := range sizes {
		for _, part := range parts {
			for _, how := range []damagetest.Damage{damagetest.Flip, damagetest.Zero, damagetest.Truncate, damagetest.Delete} {
				jobs = append(jobs, sweepJob{nodes, part, how})
			}
		}
	}
	return jobs
}

// runSweep runs a seeded sample of at most limit jobs, or one in the quick tier. run receives the case's seed.
func runSweep(t *testing.T, jobs []sweepJob, limit int, run func(*testing.T, sweepJob, uint64) *sweepCase) {
	seed := testenv.Seed(t)
	rand.New(rand.NewPCG(seed, 1)).Shuffle(len(jobs), func(i, j int) { jobs[i], jobs[j] = jobs[j], jobs[i] })
	if testing.Short() {
		limit = 1
	}
	var counts damagetest.Counts
	var running errgroup.Group
	running.SetLimit(8) // a case mostly waits for elections
	for i, j := range jobs[:min(len(jobs), limit)] {
		running.Go(func() error {
			t.Run(fmt.Sprintf("%d/%s/%s", j.nodes, j.part, j.how), func(t *testing.T) {
				outcome := damagetest.Failed
				defer func() { counts.Add(outcome) }()
				outcome = run(t, j, seed+uint64(i)).outcome
				t.Log(t.Name(), outcome)
			})
			return nil
		})
	}
	_ = running.Wait() // the cases report through t
	t.Log(&counts)
}

// runJob damages a file as j says, and checks the result.
func (s *sweepCase) runJob(j sweepJob) {
	files := s.files()
	kinds := slices.DeleteFunc(files.Kinds(), func(kind string) bool {
		return !strings.Contains(kind, j.part) || len(files.Victims(kind, j.how, nil)) == 0
	})
	if len(kinds) == 0 {
		s.t.Fatalf("no such file among %s", files.Kinds())
	}
	s.run(kinds[s.rng.IntN(len(kinds))], j.how, nil)
}

// idleCopies ingest nothing, so that committed packs stay where they have arrived.
type idleCopies struct{ store.Copies }

func (idleCopies) Advance(replica.Entry)                    {}
func (idleCopies) Reconcile(ident.GroupID, []replica.Entry) {}

// TestBulkPackDamageSweep damages a bulk pack that is committed, but not ingested. Another replica or the gateway must supply its blocks.
//
//weir:no-race
func TestBulkPackDamageSweep(t *testing.T) {
	runSweep(t, sweepJobs([]int{1, 3}, "packs"), 8, func(t *testing.T, j sweepJob, seed uint64) *sweepCase {
		s := newSweepCase(t, j.nodes, "refuse", seed)
		opt := s.c.options("n1")
		opt.copies = func(n *Node) (store.Copies, error) {
			copies, err := n.store.OpenCopies(n.ctx, store.RebuildHooks{})
			return idleCopies{copies}, err
		}
		if err := s.c.openWith("n1", opt).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if j.nodes > 1 { // the majority that stores the pack must include n1
			s.c.stop("n3")
		}
		bulk := noise(6, sweepVolumeBytes-sweepBulkAt)
		s.g.Write(bulk, sweepBulkAt)
		s.g.Commit()
		s.c.stop("n1")
		if j.nodes > 1 {
			s.c.start("n3")
		}
		s.holding = bulk[len(bulk)/2:][:64]
		if s.runJob(j); s.outcome != damagetest.Automatic {
			t.Fatal(s.outcome)
		}
		return s
	})
}
