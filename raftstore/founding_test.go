package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	wal "github.com/hashicorp/raft-wal"

	"github.com/weirstor/weir/raftstore/internal/store"
)

// Power was lost during bootstrap, after the first term was stored but before the members were. The
// next start bootstraps the cluster.
func TestFoundingCutOff(t *testing.T) {
	c := newTestCluster(t)
	dir := filepath.Join(c.dir, "n1", "raft", "log")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	w, err := wal.Open(dir, wal.WithSegmentSize(store.SegmentBytes(0)))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.SetUint64([]byte("CurrentTerm"), 1), w.Close()); err != nil {
		t.Fatal(err)
	}

	c.start("n1")
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	c.stop("n1")
	c.start("n1")

	if n := len(g.points()); n != 1 {
		t.Errorf("%d points after a restart, want 1", n)
	}
}
