package raftstore

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestEncryptedCluster encrypts on two of three nodes, each with its own key file. Content and
// disks are unaffected, and no content is readable in those nodes' directories. A node restarted
// with the wrong key fails without damage, naming the group and key. Keys are rotated while it is
// down.
func TestEncryptedCluster(t *testing.T) {
	c := newTestCluster(t)
	c.real = true
	files := map[string]string{"n1": keystest.File(t, "1"), "n2": keystest.File(t, "2")}
	c.encryption = func(name string) Encryption { return Encryption{KeyFile: files[name]} }
	c.startNodes(3)
	w := newWriter(t, c.gateway(), 2<<20, testenv.Seed(t))
	w.mustOpen()

	var head ident.Point
	for range 4 {
		head = w.epoch("")
	}

	w.sameEverywhere(c, head)
	at := bytes.IndexFunc(w.now, func(r rune) bool { return r != 0 })
	text := string(w.now[at+1000 : at+1032])
	for name := range c.nodes {
		folder := filepath.Join(c.dir, name)
		if got, want := keystest.Holds(t, vfs.Default, folder, text), files[name] == ""; got != want {
			t.Errorf("%s holds content in the clear: %v, want %v", name, got, want)
		}
	}

	down := c.follower()
	for files[down] == "" {
		c.stop(down)
		c.start(down)
		down = map[string]string{"n1": "n2", "n2": "n1", "n3": "n1"}[c.leader()]
	}

	c.stop(down)
	wrong := c.options(down)
	wrong.Encryption.KeyFile = keystest.File(t, "9")

	for _, e := range []Encryption{{}, wrong.Encryption} {
		opt := wrong
		opt.Encryption = e
		var err error
		if opt.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(opt); !errors.Is(err, keys.ErrKey) || !strings.Contains(err.Error(), w.group.String()) {
			t.Fatalf("opened with %+v: %v", e, err)
		}
	}

	head = w.epoch("")
	rotateKeys(t, c, down, w.group, files)
	c.start(down)
	w.sameEverywhere(c, head)
	head = w.epoch("")
	w.sameEverywhere(c, head)

	r, err := c.nodes[down].store.Copies.Scrub(t.Context(), 0)
	if err != nil || len(r.Damages)+len(r.Locked) > 0 || r.Packs == 0 {
		t.Errorf("scrub: %+v, %v", r, err)
	}
}

// rotateKeys gives the group a new data key on a node that is down, and replaces the node's
// wrapping key.
func rotateKeys(t *testing.T, c *testCluster, name string, group ident.GroupID, files map[string]string) {
	t.Helper()
	next := keystest.File(t, "8")
	ring, err := OpenKeyRing(t.Context(), filepath.Join(c.dir, name), Encryption{KeyFile: next, OlderKeyFiles: []string{files[name]}},
		false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := ring.RotateAll(t.Context(), group); err != nil {
		t.Fatal(err)
	}
	if err := ring.RotateAll(t.Context(), ident.GroupID{UUID: ident.NewUUID()}); !errors.Is(err, keys.ErrKey) {
		t.Errorf("a group without keys: %v", err)
	}
	if l := ring.List(); len(l) != 2 || l[0].Active || !l[1].Active {
		t.Errorf("keys %+v", l)
	}
	if err := ring.Close(); err != nil {
		t.Fatal(err)
	}

	files[name] = next
	_, err = OpenKeyRing(t.Context(), t.TempDir(), Encryption{KeyFile: next}, false, slog.New(slog.DiscardHandler))
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the ring of a folder that is no node's: %v", err)
	}
}
