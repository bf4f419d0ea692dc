package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// branching is a source with one volume of random content, and the node that stores its points.
type branching struct {
	*node
	src *source
}

// write commits new content for the first two blocks.
func (b branching) write() *sourcePoint {
	b.src.volumes[0].write(0, b.src.random(2*leaf.BlockSize))
	return b.ingest(b.src)
}

// zero commits zeroes for the first block.
func (b branching) zero() *sourcePoint {
	b.src.volumes[0].zero(0, leaf.BlockSize)
	return b.ingest(b.src)
}

// branchFrom commits the unchanged content of p on a new timeline.
func (b branching) branchFrom(p *sourcePoint) *sourcePoint {
	b.src.back(p)
	return b.ingest(b.src)
}

// Each history returns the points that are retained in addition to the first. The others are
// deleted with their packs. The second rebuild shows that a rebuilt index keeps the same records.
func TestRebuildAfterBranches(t *testing.T) {
	for name, history := range map[string]func(branching) []*sourcePoint{
		"the base and the first point of the branch are deleted": func(b branching) []*sourcePoint {
			base, abandoned := b.zero(), b.write()
			b.branchFrom(base)
			return []*sourcePoint{abandoned, b.ingest(b.src)}
		},
		"the abandoned timeline ends with the content of the base": func(b branching) []*sourcePoint {
			base, abandoned := b.zero(), b.write()
			b.zero()
			return []*sourcePoint{abandoned, b.branchFrom(base)}
		},
		"a full slot has the entry of the base again": func(b branching) []*sourcePoint {
			base, abandoned := b.write(), b.write()
			b.branchFrom(base)
			return []*sourcePoint{abandoned, b.branchFrom(base)}
		},
		"a branch fills a zero block, and is the base of another": func(b branching) []*sourcePoint {
			base := b.zero()
			b.write()
			b.src.back(base)
			filled := b.write()
			return []*sourcePoint{b.zero(), b.branchFrom(filled)}
		},
		"a branch brings back a deleted volume": func(b branching) []*sourcePoint {
			b.zero()
			b.src.volumes[0].write(leaf.BlockSize, b.src.random(leaf.BlockSize))
			base := b.ingest(b.src)
			b.src.addVolume(leaf.BlockSize)
			b.src.dropVolume(0)
			b.ingest(b.src)
			b.branchFrom(base)
			return []*sourcePoint{b.ingest(b.src)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			src := newSource(t, 1)
			b := branching{newNode(t, vfs.NewMem(), src, unthrottled), src}
			first := b.addCopy(src, src.random(copyBytes), 0)
			keep := append([]*sourcePoint{first}, history(b)...)

			for range 2 {
				b.Reconcile(src.group, kept(keep))
				b.rewriteAll()
				b.loseIndex()
				b.checkEach(keep)
			}
		})
	}
}

// The index keeps the record of a deleted branch only until the group is removed from the node.
func TestKeptRecordsEndWithTheGroup(t *testing.T) {
	src := newSource(t, 1)
	b := branching{newNode(t, vfs.NewMem(), src, unthrottled), src}
	base := b.addCopy(src, src.random(copyBytes), 0)
	b.write()
	branch := b.branchFrom(base)
	b.keep(src, b.write())

	keptNumbers := func() (numbers []uint64) {
		b.must(b.store.Index.Points.Kept(func(p *index.Point) error {
			numbers = append(numbers, p.Number)
			return nil
		}))
		return numbers
	}
	if got := keptNumbers(); !slices.Equal(got, []uint64{branch.entry.Number}) {
		t.Fatalf("the records %v are kept, want that of point %d", got, branch.entry.Number)
	}

	b.Reconcile(src.group, nil)
	testenv.Until(t, "no record is kept", func() bool { return len(keptNumbers()) == 0 })
}

// indexLog returns the path and the content of the index's write-ahead log, after a sync.
func (n *node) indexLog() (path string, content []byte) {
	n.tb.Helper()
	n.must(n.store.Index.Sync())
	logs := n.files("index", ".log")
	path = logs[len(logs)-1]
	content, err := durable.ReadFile(n.fs, path, 1<<20)
	n.must(err)
	return path, content
}

// entriesAt returns the number of entries that p has written to the index.
func (n *node) entriesAt(p *sourcePoint) (count int) {
	n.tb.Helper()
	n.must(n.store.Index.Entries(func(e index.Written, _ *index.Slot) error {
		if e.Number == p.entry.Number {
			count++
		}
		return nil
	}))
	return count
}

// A branch that reaches the memory limit flushes its entries in parts. After an error, or a crash
// between two flushes, the earlier points are intact, and the next attempt counts no block twice.
func TestInterruptedBranch(t *testing.T) {
	const slots = 8
	writeSlots := func(src *source) {
		for slot := range int64(slots) {
			src.volumes[0].write(slot*index.SlotBytes, src.random(leaf.BlockSize))
		}
	}

	for name, abandon := range map[string]func(*source){
		"overwritten volume": writeSlots,
		"deleted volume":     func(src *source) { src.dropVolume(0) },
	} {
		t.Run(name, func(t *testing.T) {
			src, fs := newSource(t, 1), vfs.NewCrashableMem()
			src.addVolume(slots * index.SlotBytes)
			src.addVolume(leaf.BlockSize)

			// The decoder starts when a branch has flushed all the entries that it takes from its base.
			var interrupt atomic.Bool
			flushed := make(chan struct{})
			paused, resume := context.WithCancel(t.Context())
			defer resume()

			n := newNode(t, fs, src, func(o *Options) {
				o.builderBytes = 1
				o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
					if !interrupt.Swap(false) {
						return codec.Decode(ctx, read, to)
					}
					close(flushed)
					<-paused.Done()
					return errors.New("the decoder fails")
				}
			})

			writeSlots(src)
			base := n.ingest(src)
			abandon(src)
			abandoned := n.ingest(src)
			_, before := n.indexLog()

			src.back(base)
			src.volumes[0].write(leaf.BlockSize, src.random(leaf.BlockSize))
			branch := src.seal()
			interrupt.Store(true)
			n.Advance(branch.entry)

			<-flushed
			path, log := n.indexLog()
			crashed := fs.CrashClone(vfs.CrashCloneCfg{})
			resume()

			complete := func(n *node) {
				n.keep(src, src.points...)
				n.checkEach(src.points)
				n.awaitCounts()
				n.loseIndex()
				n.checkEach(src.points)
			}
			complete(n)

			// The flushes are not synced, so a crash can lose the second half of them.
			n.must(durable.WriteFile(crashed, path, "temp", log[:(len(before)+len(log))/2]))
			restarted := newNode(t, crashed, src, nil)
			if count := restarted.entriesAt(branch); count == 0 || count >= slots {
				t.Fatalf("the crash has left %d of %d entries, so the branch was not flushed in parts", count, slots)
			}

			restarted.gone(branch)
			restarted.checkEach([]*sourcePoint{base, abandoned})
			complete(restarted)
		})
	}
}
