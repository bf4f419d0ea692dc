package wal

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

const burstSegment = 1 << 20

// afterBurst returns a log that has just begun a full-length segment, whose file was created during
// a burst. It needs a synctest bubble.
func afterBurst(t *testing.T) (*fixture, Options) {
	t.Helper()
	f := &fixture{t: t, fs: vfstest.NewMem(1)}
	opt := f.options()
	opt.SegmentBytes, opt.ShortBytes, opt.BytesMax = burstSegment, zeroAheadBytes, 8*burstSegment
	opt.Space = fair.NewSpace(opt.BytesMax)

	var err error
	if f.log, f.start, err = Create(opt); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.log.Close() })

	f.log.Begin("first", Usage{})
	for f.mustAppend(1, 2*zeroAheadBatchMax).seg.room < burstSegment {
		synctest.Wait()
	}

	synctest.Wait()
	f.sync()
	return f, opt
}

// After a burst, few syncs of small writes include blocks that were never written. Other writes are
// not preceded by zeroes.
func TestSyncsOfUnwrittenBlocks(t *testing.T) {
	for _, c := range []struct {
		name                string
		writes, bytes, each int // a sync follows each so many writes
		syncs, zeroed       int // syncs of new blocks; multiples of zeroAheadBytes
	}{
		{"small and synced", 100, PageBytes, 1, 2, 2},
		{"small and cached", 100, PageBytes, 100, 1, 1},
		{"large and synced", 8, 2 * zeroAheadBatchMax, 1, 8, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, _ := afterBurst(t)
			var written, synced int64
			syncs, writes, name := 0, 0, f.log.mu.cur.name
			f.fs.SetHook(func(op vfstest.Op) error {
				switch {
				case op.Path != name:
				case op.Name == "write":
					writes, written = writes+1, max(written, op.Off+op.N)
				case op.Name == "sync" && written > synced:
					syncs, synced = syncs+1, written
				}
				return nil
			})

			for i := 1; i <= c.writes; i++ {
				if f.mustAppend(2, c.bytes); i%c.each == 0 {
					f.sync()
				}
			}

			if want := c.writes + c.zeroed*zeroAheadBytes/len(zeroes); syncs != c.syncs || writes != want {
				t.Errorf("%s: %d syncs of new blocks and %d writes, want %d and %d", c.name, syncs, writes, c.syncs, want)
			}
		})
	}
}

// The zeroes of a batch overwrite neither a later batch nor an end record that was written first.
func TestZeroesSpareLaterRecords(t *testing.T) {
	for _, later := range []int{PageBytes, 3 * burstSegment / 4} { // the second one begins a new segment
		synctest.Test(t, func(t *testing.T) {
			f, opt := afterBurst(t)
			f.mustAppend(1, burstSegment/4)
			f.sync()

			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}

			want := [][]byte{payload(2, PageBytes), payload(3, later)}
			var batches [2]Batch
			for i, p := range want {
				batches[i].Records = []Record{{Kind: KindWrite, Volume: 1, Len: int64(len(p)), Payload: p}}
				must(f.log.Reserve(&batches[i]))
			}

			must(f.log.Write(&batches[1]))
			must(f.log.Write(&batches[0]))
			must(f.log.Complete(&batches[0]))
			must(f.log.Complete(&batches[1]))
			f.sync()

			var got [][]byte
			opt.FS = f.fs.AfterPowerLoss()

			log, _, err := Recover(opt, f.start, func(r *Record) error {
				if r.Kind == KindWrite && r.Seq >= batches[0].First() {
					got = append(got, bytes.Clone(r.Payload))
				}
				return nil
			})
			must(err)
			log.Begin("again", Usage{})
			must(log.Close())

			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("with a later batch of %d bytes, the %d recovered records differ from the two written ones", later, len(got))
			}
		})
	}
}
