package replicate

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

const indexedBytes = 1 << 20

// writeNoise writes the random file with the given seed at off, commits it, and returns the bytes
// of its packs.
func (r *rig) writeNoise(seed byte, off int64) int64 {
	r.t.Helper()
	content := make([]byte, indexedBytes)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(content) // never fails
	v := r.group.Volumes()[0]
	if err := v.WriteAt(content, off, false); err != nil {
		r.t.Fatal(err)
	}
	r.commit()
	r.same(v)
	return r.store.commits[len(r.store.commits)-1].PackBytes()
}

func (r *rig) indexFile() string { return filepath.Join(r.dir, "index") }

// The first epoch after a restart finds copies of earlier content.
func TestFirstEpochAfterRestart(t *testing.T) {
	r := newRig(t)
	r.volume("v", 8<<20)
	r.start()
	r.writeNoise(1, 0)
	r.reopen()
	r.start()
	r.reopen() // a run without epochs keeps the file
	r.start()
	if wire := r.writeNoise(1, 4<<20+512); wire > 2000 {
		t.Errorf("a copy of %d bytes took %d bytes of packs", indexedBytes, wire)
	}
}

// After a crash, the index that was saved while the gateway ran is used at once.
//
//weir:race-soak-only
func TestIndexAfterCrash(t *testing.T) {
	r := newRig(t)
	r.volume("v", 12<<20)
	r.saveAtOnce = true
	r.start()
	r.writeNoise(1, 0)

	var saved []byte
	testenv.Eventually(t, "the running shipper saves the index", func() (err error) {
		saved, err = os.ReadFile(r.indexFile())
		return err
	})

	r.writeNoise(2, 2<<20)
	r.reopen()
	if err := os.WriteFile(r.indexFile(), saved, 0o600); err != nil {
		t.Fatal(err)
	}

	r.start()
	if wire := r.writeNoise(1, 4<<20+512); wire > 2000 {
		t.Errorf("a copy of content from before the save took %d bytes of packs", wire)
	}
}

// An index file that is missing, damaged or from another group costs only bytes, and the scan
// rebuilds the index.
//
//weir:race-soak-only
func TestUnusableIndexFile(t *testing.T) {
	change := func(f func(b []byte) []byte) func(name string) error {
		return func(name string) error {
			b, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			return os.WriteFile(name, f(b), 0o600)
		}
	}

	other := newRig(t)
	other.volume("v", 8<<20)
	other.start()
	other.writeNoise(1, 1<<20)
	other.reopen()

	for name, damage := range map[string]func(name string) error{
		"missing":       os.Remove,
		"truncated":     change(func(b []byte) []byte { return b[:len(b)/2] }),
		"a flipped bit": change(func(b []byte) []byte { b[len(b)/2] ^= 4; return b }),
		"another group": func(name string) error { return os.Rename(other.indexFile(), name) },
		"unwritable":    func(name string) error { return errors.Join(os.Remove(name), os.MkdirAll(name+"/x", 0o700)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.volume("v", 8<<20)
			r.start()
			r.writeNoise(1, 0)
			r.reopen()

			if err := damage(r.indexFile()); err != nil {
				t.Fatal(err)
			}

			r.start()
			r.writeNoise(2, 2<<20)
			r.learned()

			if wire := r.writeNoise(1, 4<<20+512); wire > 2000 {
				t.Errorf("a copy took %d bytes of packs", wire)
			}
			if err := r.halt(); err != nil {
				t.Errorf("Run returned %v", err)
			}
		})
	}
}
