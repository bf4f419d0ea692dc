package raftstore

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
)

// A node whose key ring was rolled back refuses to start, rather than count packs as held that it
// cannot decrypt. With the newest ring it resumes.
func TestOldRing(t *testing.T) {
	c := newTestCluster(t)
	file := keystest.File(t, "1")
	c.encryption = func(string) Encryption { return Encryption{KeyFile: file} }
	c.startNodes(1)
	first, second := c.gateway(), c.gateway()
	first.mustOpen()
	first.commit("")

	ring, older := filepath.Join(c.dir, "n1", "keys"), filepath.Join(c.dir, "older")
	if err := os.CopyFS(older, os.DirFS(ring)); err != nil {
		t.Fatal(err)
	}

	second.mustOpen()
	second.commit("") // with a key of its own
	c.stop("n1")

	if err := errors.Join(os.Rename(ring, ring+".newest"), os.Rename(older, ring)); err != nil {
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
		t.Fatalf("opened with an older ring: %v", err)
	}

	if err := errors.Join(os.RemoveAll(ring), os.Rename(ring+".newest", ring)); err != nil {
		t.Fatal(err)
	}

	c.start("n1")
}
