package replicate

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/tests/testenv"
)

// rotten is a rig whose volume ends with a short block. The volume is fully committed and then
// damaged in the base; no shipper runs.
type rotten struct {
	*rig
	v    *intercept.Volume
	want []byte
}

func newRotten(t *testing.T) *rotten {
	r := &rotten{rig: newRig(t), want: make([]byte, 3*leaf.BlockSize+1024)}
	_, _ = rand.NewChaCha8([32]byte{9}).Read(r.want) // never fails
	r.v = r.volume("v", int64(len(r.want)))
	r.write(0, r.want)
	r.start()
	r.commit()
	testenv.Until(t, "the log is destaged", func() bool { return bytes.HasPrefix(r.base(), r.want) })
	r.reopen()
	r.v = r.group.Volumes()[0]

	if err := os.WriteFile(r.baseName(), bytes.Repeat([]byte{0xee}, len(r.want)), 0); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *rotten) baseName() string {
	names, err := filepath.Glob(filepath.Join(r.dir, "base-*.raw"))
	if err != nil || len(names) != 1 {
		r.t.Fatalf("bases %v: %v", names, err)
	}
	return names[0]
}

func (r *rotten) base() []byte {
	b, err := os.ReadFile(r.baseName())
	if err != nil {
		r.t.Fatal(err)
	}
	return b
}

func (r *rotten) write(off int64, p []byte) {
	copy(r.want[off:], p)
	if err := r.v.WriteAt(p, off, false); err != nil {
		r.t.Fatal(err)
	}
}

// arrives commits, and compares the provider's content with the hosts' writes.
func (r *rotten) arrives() {
	r.t.Helper()
	r.commit()
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if !bytes.Equal(r.store.content[r.v.ID()], r.want) {
		r.t.Error("the provider has other content")
	}
}

// Every host write to blocks that are damaged on the gateway reaches the provider, with the rest of
// each block unchanged.
func TestProviderStandsInForDamage(t *testing.T) {
	for name, change := range map[string]func(*rotten) error{
		"a whole block": func(r *rotten) error { r.write(leaf.BlockSize, bytes.Repeat([]byte{1}, leaf.BlockSize)); return nil },
		"parts of blocks": func(r *rotten) error {
			r.write(512, bytes.Repeat([]byte{1}, 512))
			r.write(leaf.BlockSize-512, bytes.Repeat([]byte{2}, 1024))
			return nil
		},
		"a discard": func(r *rotten) error {
			clear(r.want[512:][:2*leaf.BlockSize])
			return r.v.Trim(512, 2*leaf.BlockSize, false)
		},
		"the short block, after the volume has grown": func(r *rotten) error {
			r.want = append(r.want, make([]byte, leaf.BlockSize)...)
			err := r.v.Resize(int64(len(r.want)))
			r.write(3*leaf.BlockSize+2048, bytes.Repeat([]byte{1}, 512))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRotten(t)
			if err := change(r); err != nil {
				t.Fatal(err)
			}
			r.start()
			r.arrives()
		})
	}
}

// A write that was destaged into a damaged block of the base is lost. Replication continues, and
// the provider gets poison for that block until a host rewrites it.
func TestLostBlockIsPoisoned(t *testing.T) {
	r := newRotten(t)
	r.group.SetReplication(false)
	r.write(0, bytes.Repeat([]byte{1}, 512))

	if _, err := r.group.Seal(t.Context(), ""); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the write leaves the log", func() bool { return r.group.Pending().Overflow })
	r.group.SetReplication(true)
	r.start()
	poison.Fill(r.v.ID(), r.want[:leaf.BlockSize])
	r.arrives()
	r.write(512, bytes.Repeat([]byte{2}, 512))
	r.arrives()
	r.write(0, bytes.Repeat([]byte{3}, leaf.BlockSize))
	r.arrives()
}
