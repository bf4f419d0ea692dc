package raftstore

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRecoverForgetsNothing recovers a single node whose group has a retention rule, a quota and a
// name assigned later. All are restored, with or without the Raft directory. If they were never
// recorded, as with an older build, every point is kept.
//
//weir:extra
func TestRecoverForgetsNothing(t *testing.T) {
	const quota, points = 1 << 40, 35
	rule := meta.Rule{Last: 500, Daily: 7}
	for _, lost := range []struct {
		name   string
		files  []string
		noted  bool
		forced bool
	}{
		{"Raft's directory", []string{"raft"}, true, false},
		{"the notes", []string{consensus.GroupNotes}, true, true},
		{"both", []string{"raft", consensus.GroupNotes}, false, false},
	} {
		t.Run(lost.name, func(t *testing.T) {
			c := newTestCluster(t)
			c.real = true
			c.startNodes(1)
			n := c.nodes["n1"]
			w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
			w.mustOpen()

			if _, err := n.raft.Propose(&meta.SetRule{Group: w.group, Rule: rule}); err != nil {
				t.Fatal(err)
			}

			kept := map[ident.Point][]byte{}
			var named ident.Point
			for i := range points {
				p := w.epoch("")
				kept[p] = bytes.Clone(w.now)
				if i == 1 {
					named = p
				}
			}

			w.sameEverywhere(c, w.head)
			for _, cmd := range []meta.Command{&meta.SetQuota{Group: w.group, Bytes: quota}, &meta.NamePoint{Point: named, Name: "audit"}} {
				if r, err := n.raft.Propose(cmd); err != nil || r.Err != nil {
					t.Fatal(err, r.Err)
				}
			}

			c.stop("n1") // at once, before the notes are due to be written
			for _, f := range lost.files {
				if err := os.RemoveAll(filepath.Join(c.dir, "n1", f)); err != nil {
					t.Fatal(err)
				}
			}

			if out, err := c.recover("n1", lost.forced); err != nil || out.Points != points {
				t.Fatalf("recovered %+v, %v", out, err)
			}

			n = c.start("n1")
			if !lost.noted { // the owner is lost too, so the gateway needs a grant
				testenv.Until(t, "the group is granted", func() bool {
					grant := &meta.SetOwners{Group: w.group, Former: []string{"gw"}}
					n.raft.Read(func(s *meta.State) {
						g, _ := s.Group(w.group)
						grant.Term = g.Term
					})
					r, err := n.raft.Propose(grant)
					return err == nil && r.Err == nil
				})
			}

			w.cl = c.client()
			w.mustOpen()
			kept[w.epoch("")] = bytes.Clone(w.now)

			n.raft.Read(func(s *meta.State) {
				if gone := s.Excess(w.group, points, func(uint64) bool { return false }); len(gone) > 0 {
					t.Errorf("%d points are to be deleted", len(gone))
				}
				if !lost.noted {
					return
				}
				if got := s.RuleOf(w.group); got != rule || s.QuotaOf(w.group) != quota {
					t.Errorf("rule %+v, quota %d", got, s.QuotaOf(w.group))
				}
				if e, err := s.Find(named); err != nil || e.Name != "audit" {
					t.Errorf("the named point is %q, %v", e.Name, err)
				}
			})

			if got := w.reads(n, kept); got != points+1 {
				t.Errorf("%d points, want %d", got, points+1)
			}
		})
	}
}

// A node that stops directly after its start still saves the changes that it has applied.
func TestNotesAreSavedAfterAShortRun(t *testing.T) {
	c := newTestCluster(t)
	c.startNodes(1)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	c.stop("n1")

	for quota := uint64(1 << 40); quota < 1<<45; quota *= 2 {
		if r, err := c.start("n1").raft.Propose(&meta.SetQuota{Group: w.group, Bytes: quota}); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		c.stop("n1")

		notes, err := os.ReadFile(filepath.Join(c.dir, "n1", consensus.GroupNotes))
		if err != nil {
			t.Fatal(err)
		}
		saved, err := meta.Restore(bytes.NewReader(notes))
		if err != nil {
			t.Fatal(err)
		}
		if got := saved.QuotaOf(w.group); got != quota {
			t.Errorf("the notes have the quota %d, want %d", got, quota)
		}
	}
}
