package raftstore

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRebuildIndex rebuilds the lost index of a stopped node, which then serves all its points and
// ingests new ones.
func TestRebuildIndex(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		c := newTestCluster(t)
		c.real = true
		e := Encryption{}
		if encrypted {
			e.KeyFile = keystest.File(t, "1")
		}

		c.encryption = func(string) Encryption { return e }
		c.startNodes(1)
		w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
		w.mustOpen()

		for range 20 {
			w.epoch("")
		}

		head := w.epoch("")
		w.sameEverywhere(c, head)
		c.stop("n1")
		dir := filepath.Join(c.dir, "n1")
		damageIndex(t, filepath.Join(dir, "replica", "index"))

		out, err := RebuildIndex(t.Context(), dir, e, Bucket{}, slog.New(slog.DiscardHandler), func(int64, int64) {})
		if err != nil || out.Points < 21 || len(out.Damaged) > 0 {
			t.Fatalf("rebuilt %+v, %v", out, err)
		}

		c.start("n1")
		if _, err := RebuildIndex(t.Context(), dir, e, Bucket{}, slog.New(slog.DiscardHandler), func(int64, int64) {}); err == nil {
			t.Error("rebuilt under a node that runs")
		}

		w.sameEverywhere(c, head)
		w.sameEverywhere(c, w.epoch(""))
	}
}

// damageIndex truncates the manifest, which lists the files of the index database.
func damageIndex(t *testing.T, dir string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "MANIFEST-*"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no manifest in %s: %v", dir, err)
	}
	for _, name := range names {
		if err := os.Truncate(name, 20); err != nil {
			t.Fatal(err)
		}
	}
}
