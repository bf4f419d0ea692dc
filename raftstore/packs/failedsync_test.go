package packs

import (
	"fmt"
	"testing"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// failedSync is the state left by a process that exited after a failed sync.
type failedSync struct {
	mem  *vfstest.Mem
	file string
	kept []pack.Pack // packs for which Put had returned
}

// TestPowerLossAfterFailedSync fails each sync of a store and ends the process. The next process
// receives the same packs, because peers resend unacknowledged ones, and then power is lost. Every
// pack that either process acknowledged must survive.
func TestPowerLossAfterFailedSync(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	d := &durabletest.Disk{Mem: vfstest.NewMem(seed)}
	var all, kept []pack.Pack
	var ends []failedSync
	d.Syncing = func(name string) {
		ends = append(ends, failedSync{d.Mem.IfSyncFailed(name), name, kept[:len(kept):len(kept)]})
	}

	s := open(t, d, Options{segmentBytes: 16 << 10})
	for i := range 30 {
		p := makePack(t, fmt.Sprintf("%d %x", i, seed), string(make([]byte, i*100)))
		if i%10 == 9 {
			p = large(t)
		}

		all = append(all, p)
		put(t, s, p)

		if kept = append(kept, p); i%7 == 6 {
			if err := s.Delete(kept[0].ID); err != nil {
				t.Fatal(err)
			}
			kept = kept[1:]
		}
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	for i, end := range ends {
		s := open(t, &durabletest.Disk{Mem: end.mem}, Options{})
		has(t, s, end.kept, fmt.Sprintf("sync %d, of %s, failed", i, end.file))
		for _, p := range all {
			put(t, s, p)
		}
		lost := open(t, &durabletest.Disk{Mem: end.mem.IfPowerLost()}, Options{})
		has(t, lost, all, fmt.Sprintf("sync %d, of %s, failed, started again, power lost", i, end.file))
	}

	if len(ends) < len(all) {
		t.Errorf("%d syncs for %d packs", len(ends), len(all))
	}
}

func has(t *testing.T, s *Store, want []pack.Pack, what string) {
	t.Helper()
	for _, p := range want {
		if _, err := s.Get(p.ID); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
}
