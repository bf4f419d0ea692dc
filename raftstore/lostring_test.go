package raftstore

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/tests/testenv"
)

// A node that has lost its key ring does not create a new one while it has packs that need the old
// one. With the ring restored it resumes.
func TestLostRing(t *testing.T) {
	c := newTestCluster(t)
	c.real = true
	file := keystest.File(t, "1")
	c.encryption = func(string) Encryption { return Encryption{KeyFile: file} }
	c.startNodes(1)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	head := w.epoch("")
	w.sameEverywhere(c, head)
	c.stop("n1")

	ring := filepath.Join(c.dir, "n1", "keys")
	if err := os.Rename(ring, ring+".away"); err != nil {
		t.Fatal(err)
	}

	opt := c.options("n1")
	var err error
	if opt.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}

	n, err := Open(opt)
	if !errors.Is(err, keys.ErrKey) {
		if err == nil {
			err = n.Close()
		}
		t.Fatalf("opened without its ring: %v", err)
	}

	if _, err := os.Stat(ring); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a new ring was begun: %v", err)
	}
	if err := os.Rename(ring+".away", ring); err != nil {
		t.Fatal(err)
	}

	c.start("n1")
	w.sameEverywhere(c, head)
}
