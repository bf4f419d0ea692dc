package intercept

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// slowBases is a file system on which each sync or writeback of a base takes 12 ms.
type slowBases struct {
	vfs.FS
	busy *atomic.Bool
}

func (s slowBases) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	if err != nil || !strings.Contains(name, rawSuffix) {
		return f, err
	}
	return slowBase{f, s.busy}, nil
}

type slowBase struct {
	vfs.File
	busy *atomic.Bool
}

func (f slowBase) Writeback() error { return f.Datasync() }

func (f slowBase) Datasync() error {
	f.busy.Store(true)
	defer f.busy.Store(false)
	time.Sleep(12 * time.Millisecond)
	return f.File.Datasync()
}

// While a burst is destaged, few of a host's synced writes find the disk busy with it, unless
// destaging has a reason to hurry. The log drains in every case.
//
//weir:extra
func TestFlushesAfterBurst(t *testing.T) {
	const burst = 24 * mib
	for _, c := range []struct {
		name         string
		later        int // bytes in the log behind the burst
		bytes        int // of each write
		fua, awaited bool
		least, most  int // percentage of the writes that find the disk busy
	}{
		{"small synced writes", 0, 512, true, false, 5, 15},
		{"larger synced writes", 0, 24 << 10, true, false, 25, 90},
		{"nobody flushes", 0, 512, false, false, 85, 100},
		{"the log is half full", 28 * mib, 512, true, false, 90, 100},
		{"a caller waits for the base", 0, 512, true, true, 90, 100},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := slowBases{vfstest.NewMem(1), new(atomic.Bool)}
				g, err := Create(scenarioDir, Options{
					FS:           disk,
					LogBudget:    100 * mib,
					SegmentBytes: 4 * mib,
					Cached:       func(ident.VolumeID) bool { return true },
				})
				if err != nil {
					t.Fatal(err)
				}
				defer closeGroup(t, g)

				v := mustCreateVolume(t, g, "v", burst)
				mustWrite(t, v, 0, fill(1, burst))
				end := uint64(g.log.Watermark())
				seal(t, g, "")

				for range c.later / mib {
					mustWrite(t, v, 0, fill(1, mib))
				}

				time.Sleep(time.Second)
				if err := v.Flush(); err != nil {
					t.Fatal(err)
				}

				g.SetReplication(false)

				if c.awaited {
					go func() {
						if err := g.catalog.awaitImage(v.base); err != nil {
							t.Error(err)
						}
					}()
					defer time.Sleep(time.Second)
				}

				writes, delayed := 0, 0
				for synctest.Wait(); g.ledger.baseEnd.Load() < end; synctest.Wait() {
					if writes++; writes*c.bytes > 2*burst/3 {
						t.Fatalf("the burst is still in the log after %d writes", writes)
					}
					if disk.busy.Load() {
						delayed++
					}
					if err := v.WriteAt(fill(2, c.bytes), 0, c.fua); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Millisecond)
				}

				if share := 100 * delayed / max(writes, 1); share < c.least || share > c.most {
					t.Errorf("%d of %d writes found the disk busy, want %d to %d %%", delayed, writes, c.least, c.most)
				}
			})
		})
	}
}
