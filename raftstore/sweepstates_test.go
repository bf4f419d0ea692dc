package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// sweepJob damages a file whose kind contains part.
type sweepJob struct {
	nodes int
	part  string
	how   damagetest.Damage
}

// sweepJobs returns all combinations of the cluster sizes, the parts and the damages that need no
// older version of a file.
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

// runSweep runs a seeded sample of at most limit jobs, or one with -short. run receives the case's
// seed.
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

// checkRepairs runs a scrub. Afterwards, the store must have each block of each snapshot that the
// standby disk had at the time of the damage, and must name the other blocks that it cannot read.
func (s *sweepCase) checkRepairs() {
	if s.outcome != damagetest.BlocksLost {
		return
	}

	s.scrub()
	s.outcome = damagetest.ByCommand

	volume, block := s.g.Volume(), make([]byte, leaf.BlockSize)
	for p, want := range s.points {
		r, err := s.c.nodes["n1"].store.Copies.Point(p)
		if err != nil {
			s.t.Fatal(err)
		}

		named, err := rpc.NewProviderClient(s.client).PointExtents(s.t.Context(), &rpc.PointExtentsRequest{
			Point:  rpc.FromPoint(p),
			Volume: volume.UUID[:],
			Lost:   true,
		})
		if err != nil {
			s.t.Fatal(err)
		}

		for off := int64(0); off < sweepVolumeBytes; off += leaf.BlockSize {
			err := r.ReadStored(volume, block, off)
			isNamed := slices.ContainsFunc(named.GetLost(), func(x *rpc.Extent) bool { return x.GetOffset() <= off && off < x.GetOffset()+x.GetLength() })
			switch good := want[off:][:leaf.BlockSize]; {
			case isNamed != (err != nil):
				s.t.Fatalf("the lost ranges of point %v are %v, and reading at %d returns %v", p, named.GetLost(), off, err)
			case err == nil:
				s.compare(p, block, good)
			case bytes.Equal(s.onDisk[off:][:leaf.BlockSize], good):
				s.t.Fatalf("a block is lost, although a good copy existed: %v", err)
			default:
				s.outcome = damagetest.BlocksLost
			}
		}
	}

	if r, err := s.c.nodes["n1"].store.Copies.ScrubLocal(s.t.Context(), replica.ScheduledScrub{}); err != nil || s.outcome == damagetest.BlocksLost && len(r.Damages) == 0 {
		s.t.Fatalf("a scheduled scrub does not report the loss: %v", err)
	}
}

func (s *sweepCase) scrub() {
	testenv.Eventually(s.t, "the node is scrubbed", func() error {
		r, err := s.c.nodes["n1"].services.scrubs.Scrub(s.t.Context(), &rpc.ScrubRequest{})
		if err == nil && r.GetNodes()[0].GetError() != "" {
			s.t.Fatal(r)
		}
		return err
	})
}

// idleCopies ingest nothing, so that committed packs stay where they have arrived.
type idleCopies struct{ store.Copies }

func (idleCopies) Advance(replica.Entry)                    {}
func (idleCopies) Reconcile(ident.GroupID, []replica.Entry) {}

// TestBulkPackDamageSweep damages a bulk pack that is committed, but not ingested. Another replica
// or the gateway must supply its blocks.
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

// TestDeltaDamageSweep damages the packs and the index of a node whose newest snapshot has deltas
// against a linked pack.
//
//weir:extra
//weir:no-race
func TestDeltaDamageSweep(t *testing.T) {
	jobs := sweepJobs([]int{1, 3}, "store:linked.pack", "store:N.pack", "replica:index:")
	runSweep(t, jobs, 8, func(t *testing.T, j sweepJob, seed uint64) *sweepCase {
		s := newSweepCase(t, j.nodes, "refuse", seed)
		s.c.start("n1")
		for off := int64(sweepBulkAt); off < sweepVolumeBytes; off += 16 << 10 {
			s.g.Write(noise(uint64(off), 512), off)
		}

		s.awaitDisk(s.snapshot("edited"))
		s.c.awaitDeltas()
		s.c.stop("n1")
		s.onDisk = s.g.Content()
		s.runJob(j)
		s.checkRepairs()
		return s
	})
}

// TestEncryptedBucketDamageSweep damages the files of a real S3 server in which a lone node keeps
// its encrypted packs, keys and manifests.
//
//weir:extra
//weir:no-race
func TestEncryptedBucketDamageSweep(t *testing.T) {
	runSweep(t, sweepJobs([]int{1}, "packs:", "keys:", "past:"), 12, func(t *testing.T, j sweepJob, seed uint64) *sweepCase {
		server, c, key := buckettest.StartServer(t), newTestCluster(t), keystest.File(t, "1")
		b := Bucket{CacheBytes: -1}
		onServer(server)(&b)
		c.real, c.bucket, c.encryption = true, func(string) Bucket { return b }, func(string) Encryption { return Encryption{KeyFile: key} }
		s := newSweepCaseOn(t, c.startNodes(1), "refuse", seed)
		s.dir = server.Folder()
		s.runJob(j)
		s.checkRepairs()
		s.recoverFromBucket()
		return s
	})
}

// recoverFromBucket destroys the node and its standby disk. The repaired bucket alone must have the
// newest point.
func (s *sweepCase) recoverFromBucket() {
	s.g.Write(noise(8, 512), 0)
	newest := s.snapshot("repaired")
	s.c.inBucket()
	s.c.told("n1", s.g.Group())
	s.c.stop("n1")

	err := errors.Join(os.RemoveAll(filepath.Join(s.c.dir, "n1")), os.Remove(s.disk))
	if err == nil {
		_, err = s.c.recover("n1", false)
	}
	if err != nil {
		s.t.Fatal(err)
	}

	s.c.start("n1")
	if _, err := s.c.nodes["n1"].store.Copies.Point(newest); err != nil {
		s.t.Fatal(err)
	}

	testenv.Eventually(s.t, "the recovered node has the newest point", func() error { return s.read(newest, s.points[newest]) })
}

// TestDamageWithPowerLossSweep damages a file of the only node, and cuts the power of the gateway
// while it has unsent writes.
//
//weir:no-race
func TestDamageWithPowerLossSweep(t *testing.T) {
	runSweep(t, sweepJobs([]int{1}, "store:linked.pack", "store:N.pack", "replica:index:", "raft:"), 12, func(t *testing.T, j sweepJob, seed uint64) *sweepCase {
		s := newSweepCase(t, j.nodes, "refuse", seed)
		s.g.Write(noise(7, 8<<10), s.rng.Int64N(sweepVolumeBytes/512-16)*512)
		want := s.g.Content()
		s.g.Die()
		s.g.Restart(true)
		s.compare(ident.Point{}, s.g.Content(), want)
		s.runJob(j)
		s.checkRepairs()
		return s
	})
}

// Every node loses its copy of a bulk pack. The standby disk of n1 fills a new disk at n2, and
// repairs all nodes.
//
//weir:no-race
func TestStandbyDiskRepairsOtherNodes(t *testing.T) {
	s := newSweepCase(t, 3, "refuse", 1)
	s.c.stop("n2")
	s.c.stop("n3")

	linked, _ := filepath.Glob(filepath.Join(s.c.dir, "n?", "replica", "store", "*-*.pack"))
	for _, name := range linked {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}

	for name := range s.c.addrs {
		s.c.openWith(name, s.c.options(name))
	}

	p, group, volume := s.g.Commit(), s.g.Group(), s.g.Volume()
	s.awaitDisk(p)
	s.disk += "2"

	_, err := rpc.NewProviderClient(s.client).AddDisk(t.Context(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
		Group:      group.UUID[:],
		Volume:     volume.UUID[:],
		VolumeName: "v",
		Node:       "n2",
		Kind:       "raw",
		Place:      s.disk,
	}})
	if err != nil {
		t.Fatal(err)
	}

	testenv.Eventually(t, "the new disk is filled", s.checkDisk)

	for name, n := range s.c.nodes {
		testenv.Eventually(t, name+" is repaired", func() error {
			if r, err := n.store.Copies.Scrub(t.Context(), 0); err != nil || len(r.Damages) > 0 {
				return errors.Join(err, fmt.Errorf("%+v", r))
			}
			return nil
		})
	}
}
