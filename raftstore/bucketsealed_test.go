package raftstore

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestSealedBucket runs three encrypting nodes with a real S3 server. No content is readable in the
// server's files. Points read back on each node, also after replacing the wrapping key, rotating
// data keys, and emptying a node's directory. A node with the wrong key reports that and reads
// nothing.
//
//weir:extra
func TestSealedBucket(t *testing.T) {
	t.Parallel()
	s := buckettest.StartServer(t)
	c := newTestCluster(t)
	c.real = true
	e := Encryption{KeyFile: keystest.File(t, "1")}
	c.encryption = func(string) Encryption { return e }

	c.bucket = func(string) Bucket {
		b := Bucket{CacheBytes: -1}
		onServer(s)(&b)
		return b
	}

	c.startNodes(3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	kept := map[ident.Point][]byte{}
	text := ""

	epochs := func(n int) (head ident.Point) {
		t.Helper()
		for range n {
			head = w.epoch("")
			kept[head] = bytes.Clone(w.now)
		}
		w.sameEverywhere(c, head)
		c.inBucket()
		return head
	}

	check := func() {
		t.Helper()
		for name, n := range c.nodes {
			for p, want := range kept {
				got, err := w.read(n, p)
				if err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%s: content differs at %s: %v", name, p, err)
				}
			}
			if err := n.BucketErr(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}

	epochs(3)
	at := bytes.IndexFunc(w.now, func(r rune) bool { return r != 0 })
	text = string(w.now[at+1000 : at+1032])
	check()

	if keystest.Holds(t, vfs.Default, s.Folder(), text) {
		t.Error("the bucket holds content in the clear")
	}

	e = Encryption{KeyFile: keystest.File(t, "2"), OlderKeyFiles: []string{e.KeyFile}}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.stop(name)
		ring, err := OpenKeyRing(t.Context(), filepath.Join(c.dir, name), e, false, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(ring.RotateAll(t.Context(), w.group), ring.Close()); err != nil {
			t.Fatal(err)
		}
		c.start(name)
	}

	epochs(2)
	check()
	e = Encryption{KeyFile: e.KeyFile}
	down := c.follower()
	c.stop(down)

	if err := os.RemoveAll(filepath.Join(c.dir, down)); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "all keys in the bucket are wrapped by the new key", func() bool { return readableWith(t, s, e) == nil })
	c.start(down)
	epochs(1)
	check()

	if keystest.Holds(t, vfs.Default, s.Folder(), text) {
		t.Error("the bucket holds content in the clear")
	}

	foreign(t, c, w, e)
}

// readableWith checks that an empty key ring can import all keys in the bucket.
func readableWith(t *testing.T, s *buckettest.Server, e Encryption) error {
	t.Helper()
	ring, err := e.Open(t.Context(), t.TempDir(), false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range s.Objects("/keys/") {
		b, err := os.ReadFile(name)
		if err == nil {
			_, err = ring.Import(t.Context(), b)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// foreign makes a node rejoin with a different wrapping key from the others.
func foreign(t *testing.T, c *testCluster, w *writer, e Encryption) {
	t.Helper()
	down := c.follower()
	c.stop(down)

	if err := os.RemoveAll(filepath.Join(c.dir, down)); err != nil {
		t.Fatal(err)
	}

	c.encryption = func(name string) Encryption {
		if name == down {
			return Encryption{KeyFile: keystest.File(t, "9")}
		}
		return e
	}

	n := c.start(down)
	testenv.Until(t, "the node says that its wrapping key is another one", func() bool {
		err := n.BucketErr()
		return errors.Is(err, keys.ErrKey) && strings.Contains(err.Error(), "key file with fingerprint")
	})

	w.epoch("")
}

// TestSealedBucketSteps fails the uploading node at each step of storing a data key. Points stay
// readable, and everything reaches the bucket.
func TestSealedBucketSteps(t *testing.T) {
	t.Parallel()
	for _, at := range []fault.Step{fault.BeforeKeyUpload, fault.AfterKeyUpload, fault.BeforeObjectUpload, fault.AfterObjectUpload, fault.ObjectRegistered} {
		t.Run(string(at), func(t *testing.T) {
			t.Parallel()
			mem := buckettest.New()
			c := newTestCluster(t)
			c.real = true
			file := keystest.File(t, "1")
			c.encryption = func(string) Encryption { return Encryption{KeyFile: file} }

			c.bucket = func(string) Bucket {
				return Bucket{Client: bucket.Client(mem), LiftAfter: 20 * time.Millisecond, CacheBytes: -1}
			}

			died := c.arm("n1", at)
			c.startNodes(1)
			w := newWriter(t, c.gateway(), 512<<10, testenv.Seed(t))
			w.mustOpen()
			head := w.epoch("")
			w.sameEverywhere(c, head)

			select {
			case <-died:
			case <-time.After(time.Minute):
				t.Fatalf("the step %q does not come within a minute", at)
			}

			c.stop("n1")
			c.disarm()
			c.start("n1")
			w.sameEverywhere(c, head)
			c.inBucket()
			w.sameEverywhere(c, w.epoch(""))
			c.inBucket()
		})
	}
}
