package replicate

import (
	"math/rand/v2"
	"os"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// After a restart without an index file and a rescan of its volumes, a gateway sends copies of
// earlier data for almost nothing. The rescan does not count as host reads.
func TestCopiesAfterRestart(t *testing.T) {
	const size, file, from, to = 24 << 20, 1 << 20, 3<<20 + 4096, 17 << 20
	r := newRig(t)
	v := r.volume("v", size)
	content := make([]byte, file)
	noise := rand.NewChaCha8([32]byte{9})
	_, _ = noise.Read(content) // never fails

	if err := v.WriteAt(content, from, false); err != nil {
		t.Fatal(err)
	}

	r.start()
	r.commit()
	r.reopen()

	if err := os.Remove(r.indexFile()); err != nil {
		t.Fatal(err)
	}

	v = r.group.Volumes()[0]
	r.start()
	if err := v.WriteAt([]byte("the first epoch of the new process"), 0, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	r.learned()
	if err := v.WriteAt(content, to, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	r.same(v)
	if wire := r.store.commits[len(r.store.commits)-1].PackBytes(); wire > 2000 {
		t.Errorf("a copy of %d bytes took %d bytes of packs", file, wire)
	}
	if got := v.Stats().Reads.Bytes; got != size { // read by r.same
		t.Errorf("hosts read %d bytes, %d are counted", size, got)
	}
}

// learned waits until the shipper's encoder has indexed all content.
func (r *rig) learned() {
	r.t.Helper()
	l := r.ship.indexer
	testenv.Until(r.t, "the encoder has scanned the volumes", func() bool {
		l.encoderLock.Lock()
		defer l.encoderLock.Unlock()
		return l.encoder.Scan(l.volumes(), 1) == nil
	})
}

// TestStopWhileLearning stops shippers while they are indexing. Run returns and no goroutine leaks
// (checked by TestMain).
func TestStopWhileLearning(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 32<<20)
	noise := make([]byte, 1<<20)
	rnd := rand.NewChaCha8([32]byte{7})
	for off := int64(0); off < v.Size(); off += int64(len(noise)) {
		_, _ = rnd.Read(noise) // never fails
		if err := v.WriteAt(noise, off, false); err != nil {
			t.Fatal(err)
		}
	}

	r.start()
	r.commit()

	for range 3 {
		r.reopen()
		if err := os.Remove(r.indexFile()); err != nil {
			t.Fatal(err)
		}
		v = r.group.Volumes()[0]
		r.start()
		scribble(t, rand.New(rand.NewPCG(1, 1)), v, 2)
		r.commit()
	}

	if err := r.halt(); err != nil {
		t.Errorf("Run returned %v", err)
	}
}
