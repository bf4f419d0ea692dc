package manifest_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/manifest"
)

func newBucket(t *testing.T, mem *buckettest.Memory) *bucket.Bucket {
	t.Helper()
	b, err := bucket.New(bucket.Options{Client: mem, Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func tell(t *testing.T, b manifest.Bucket, g ident.GroupID, ring *keys.Ring, about string, points []byte) error {
	t.Helper()
	s, err := ring.Encrypter(t.Context(), g)
	if err != nil {
		t.Fatal(err)
	}

	w, err := manifest.NewWriter(t.Context(), b, g, ident.UUID{7}, s)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(points); err != nil {
		return errors.Join(err, w.Abandon())
	}
	return w.Finish([]byte(about))
}

func told(t *testing.T, b manifest.Bucket, g ident.GroupID, ring *keys.Ring) (string, []byte, error) {
	t.Helper()
	r, err := manifest.Open(t.Context(), b, g, ring)
	if err != nil {
		return "", nil, err
	}
	defer r.Close()
	points, err := io.ReadAll(r)
	return string(r.About), points, err
}

// TestPast writes a group's manifest repeatedly while each bucket call fails in turn. A read always
// returns the last complete manifest, or the one whose final step failed.
//
//weir:extra
func TestPast(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		mem := buckettest.New()
		b, g := newBucket(t, mem), ident.GroupID{UUID: ident.NewUUID()}
		var ring *keys.Ring
		if encrypted {
			ring = keystest.Ring(t, vfs.NewMem(), "keys")
		}
		if _, _, err := told(t, b, g, ring); !errors.Is(err, manifest.ErrNone) {
			t.Fatalf("of nothing: %v", err)
		}

		points := make([]byte, 9<<20) // three parts
		_, _ = rand.NewChaCha8([32]byte{7}).Read(points)
		want := "first"
		if err := tell(t, b, g, ring, want, points); err != nil {
			t.Fatal(err)
		}

		for k := 0; ; k++ {
			n := 0
			mem.Fault(func(call, _ string) error {
				if n++; n == k+1 && call != "delete" || n > k+1 {
					return buckettest.ErrInjected
				}
				return nil
			})

			next := "told at " + strings.Repeat("x", k)
			err := tell(t, b, g, ring, next, points)
			mem.Fault(nil)

			if err == nil {
				want = next
			}

			about, got, failed := told(t, b, g, ring)
			if failed != nil || about != want || !bytes.Equal(got, points) {
				t.Fatalf("after a failure at call %d (%v): told is %q with %d bytes, %v; want %q", k, err, about, len(got), failed, want)
			}
			if err == nil {
				break
			}
		}

		if groups, err := manifest.Groups(t.Context(), b); err != nil || len(groups) != 1 || groups[0] != g {
			t.Errorf("groups: %v, %v", groups, err)
		}

		if encrypted {
			if _, _, err := told(t, b, g, nil); !errors.Is(err, keys.ErrKey) {
				t.Errorf("read without the key: %v", err)
			}
		}
	}
}

// TestDamagedPast flips a bit in each part of a manifest. The damage is detected, and an older
// manifest is read if there is one.
func TestDamagedPast(t *testing.T) {
	mem := buckettest.New()
	b, g := newBucket(t, mem), ident.GroupID{UUID: ident.NewUUID()}
	if err := tell(t, b, g, nil, "old", []byte("points")); err != nil {
		t.Fatal(err)
	}

	old := mem.Names("/past/")
	mem.Fault(func(call, _ string) error {
		if call == "delete" {
			return buckettest.ErrInjected
		}
		return nil
	})

	if err := tell(t, b, g, nil, "new", []byte("points")); err != nil {
		t.Fatal(err)
	}

	mem.Fault(nil)
	if about, _, err := told(t, b, g, nil); about != "new" || err != nil {
		t.Fatalf("told is %q, %v", about, err)
	}

	all := mem.Names("/past/")
	if len(all) != 2*len(old) {
		t.Fatalf("%d parts, want %d", len(all), 2*len(old))
	}

	for _, name := range all[len(old):] {
		for at := range mem.Size(name) {
			mem.Flip(name, at)
			if about, _, err := told(t, b, g, nil); about != "old" || err != nil {
				t.Fatalf("with a damaged byte %d of %s told is %q, %v", at, name, about, err)
			}
			mem.Flip(name, at)
		}
	}

	mem.Flip(all[0], 20)
	mem.Flip(all[len(all)-1], 20)
	if _, _, err := told(t, b, g, nil); !errors.Is(err, manifest.ErrDamaged) || !errors.Is(err, manifest.ErrNone) {
		t.Errorf("both are damaged: %v", err)
	}
}
