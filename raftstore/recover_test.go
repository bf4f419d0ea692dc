package raftstore

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/tests/testenv"
)

// told waits until the bucket's manifest lists a group's newest point, and returns the point's
// number.
func (c *testCluster) told(name string, g ident.GroupID) uint64 {
	c.t.Helper()
	var number uint64
	testenv.Until(c.t, "the bucket tells of the newest point", func() bool {
		info, err := consensus.Try(c.nodes[name].raft, func(s *meta.State) (meta.Group, error) { return s.Group(g) })
		number = info.Number
		return err == nil && number > 0 && c.nodes[name].store.Copies.(interface{ ManifestPoint(ident.GroupID) uint64 }).ManifestPoint(g) == number
	})
	return number
}

// recover rebuilds a cluster from a node's surviving data.
func (c *testCluster) recover(name string, aside bool) (Recovered, error) {
	opt := c.options(name)
	opt.Listen = "127.0.0.1:0"
	return Recover(c.t.Context(), opt, Force{RaftAside: aside}, func(int64, int64) {})
}

// reads compares every retained point with its expected content, and returns the number of points.
func (w *writer) reads(n *Node, kept map[ident.Point][]byte) int {
	w.t.Helper()
	all := consensus.View(n.raft, func(s *meta.State) []meta.Entry { return s.PointsOf(w.group).List(0) })
	for _, e := range all {
		if got, err := w.read(n, e.Point); err != nil || !bytes.Equal(got, kept[e.Point]) {
			w.t.Fatalf("content differs at point %d: %v", e.Number, err)
		}
	}
	return len(all)
}

// TestRecover wipes a single node whose content is in a real S3 bucket. All points in the manifest
// are recovered with their names, with and without encryption, and the gateway resumes.
//
//weir:extra
func TestRecover(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		s := buckettest.StartServer(t)
		c := newTestCluster(t)
		c.real = true

		if sealed {
			e := Encryption{KeyFile: keystest.File(t, "1")}
			c.encryption = func(string) Encryption { return e }
		}

		c.bucket = func(string) Bucket {
			b := Bucket{CacheBytes: -1}
			onServer(s)(&b)
			return b
		}

		c.startNodes(1)
		w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
		w.mustOpen()

		kept := map[ident.Point][]byte{}
		for i := range 12 {
			name := ""
			if i == 3 {
				name = "before-upgrade"
			}
			p := w.epoch(name)
			kept[p] = bytes.Clone(w.now)
		}

		w.sameEverywhere(c, w.head)
		c.told("n1", w.group)
		c.stop("n1")

		if err := os.RemoveAll(filepath.Join(c.dir, "n1")); err != nil {
			t.Fatal(err)
		}

		out, err := c.recover("n1", false)
		if err != nil || len(out.Groups) != 1 || out.Points != len(kept) || out.Groups[0].Head != w.head || out.Groups[0].Name != "grp" {
			t.Fatalf("recovered %+v, %v", out, err)
		}
		if _, err := c.recover("n1", false); !errors.Is(err, ErrRaftStateExists) {
			t.Errorf("recovered what is there: %v", err)
		}

		n := c.start("n1")
		if got := w.reads(n, kept); got != len(kept) {
			t.Errorf("%d points, want %d", got, len(kept))
		}
		if e, err := n.Find(w.head); err != nil || e.Number != uint64(len(kept)) {
			t.Errorf("the newest point has the number %d, %v", e.Number, err)
		}

		named := 0
		for _, e := range consensus.View(n.raft, func(s *meta.State) []meta.Entry { all := s.PointsOf(w.group).List(0); return all }) {
			if e.Name == "before-upgrade" {
				named++
			}
		}

		if named != 1 {
			t.Errorf("%d points have the name, want 1", named)
		}

		w.cl = c.client()
		w.mustOpen()
		p := w.epoch("")
		kept[p] = bytes.Clone(w.now)
		w.sameEverywhere(c, p)
		c.told("n1", w.group)
		c.inBucket()
		w.reads(n, kept)
	}
}

// TestRecoverIsCutOff interrupts the recovery at each bucket call in turn and restarts it. The
// result is always the same.
func TestRecoverIsCutOff(t *testing.T) {
	mem := buckettest.New()
	c := startBucketCluster(t, 1, mem, nil)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()

	kept := map[ident.Point][]byte{}
	for range 8 {
		p := w.epoch("")
		kept[p] = bytes.Clone(w.now)
		w.sameEverywhere(c, p)
	}

	c.told("n1", w.group)
	c.stop("n1")

	dir := filepath.Join(c.dir, "n1")
	for k := 0; ; k++ {
		if k%3 == 0 { // otherwise continue on the previous attempt's files
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}

		var calls atomic.Int64
		mem.Fault(func(string, string) error {
			if calls.Add(1) > int64(k) {
				return buckettest.ErrInjected
			}
			return nil
		})

		_, err := c.recover("n1", true)
		mem.Fault(nil)
		if err == nil {
			t.Logf("%d calls", k)
			break
		}

		out, err := c.recover("n1", true)
		if err != nil || out.Points != len(kept) || out.Groups[0].Head != w.head {
			t.Fatalf("after a failure at call %d: recovered %+v, %v", k, out, err)
		}
	}

	if got := w.reads(c.start("n1"), kept); got != len(kept) {
		t.Errorf("%d points, want %d", got, len(kept))
	}
}

// A single node, with or without a bucket, loses its Raft directory. It must not bootstrap a new
// cluster, which would delete everything, and is recovered with all its points.
func TestLostAgreement(t *testing.T) {
	for _, shared := range []bool{false, true} {
		var c *testCluster
		if shared {
			c = startBucketCluster(t, 1, buckettest.New(), nil)
		} else {
			c = newTestCluster(t)
			c.real = true
			c.startNodes(1)
		}

		w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
		w.mustOpen()
		kept := map[ident.Point][]byte{}
		for range 9 {
			p := w.epoch("")
			kept[p] = bytes.Clone(w.now)
		}

		w.sameEverywhere(c, w.head)
		if shared {
			c.told("n1", w.group)
		}

		c.stop("n1")
		if err := os.RemoveAll(filepath.Join(c.dir, "n1", "raft")); err != nil {
			t.Fatal(err)
		}

		opt := c.options("n1")
		opt.Listen, opt.Bootstrap = "127.0.0.1:0", true

		if n, err := Open(opt); !errors.Is(err, consensus.ErrLostRaft) {
			if err == nil {
				err = n.Close()
			}
			t.Fatalf("opened without Raft's directory: %v", err)
		}

		out, err := c.recover("n1", false)
		if err != nil || out.Points < len(kept) {
			t.Fatalf("recovered %+v, %v", out, err)
		}

		n := c.start("n1")
		if got := w.reads(n, kept); got != len(kept) {
			t.Errorf("%d points, want %d", got, len(kept))
		}

		w.cl = c.client()
		w.mustOpen()
		w.sameEverywhere(c, w.epoch(""))
	}
}

// A single node repeatedly loses its index while it ingests points and uploads them. All points are
// recovered from its packs, by the command or when the node starts.
//
//weir:extra
func TestLostIndexWithBucket(t *testing.T) {
	c := startBucketCluster(t, 1, buckettest.New(), func(b *Bucket) { b.LiftAfter = 50 * time.Millisecond })
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()

	kept := map[ident.Point][]byte{}
	dir := filepath.Join(c.dir, "n1")
	for round := range 5 {
		for range 1 + w.rng.IntN(12) {
			p := w.epoch("")
			kept[p] = bytes.Clone(w.now)
			time.Sleep(time.Duration(w.rng.IntN(40)) * time.Millisecond) // vary how much has been uploaded
		}

		w.sameEverywhere(c, w.head)
		c.stop("n1")
		if err := os.RemoveAll(filepath.Join(dir, "replica", "index")); err != nil {
			t.Fatal(err)
		}

		if round%2 == 0 {
			if err := os.RemoveAll(filepath.Join(dir, "replica", replica.OldStoreDir)); err != nil {
				t.Fatal(err)
			}
			out, err := RebuildIndex(t.Context(), dir, Encryption{}, c.bucket("n1"), slog.New(slog.DiscardHandler), func(int64, int64) {})
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d points from %d packs; left out %v, damaged %v", out.Points, out.Packs, out.Left, out.Damaged)
		}

		w.reads(c.start("n1"), kept)
		w.cl = c.client()
		w.mustOpen()
	}
}
