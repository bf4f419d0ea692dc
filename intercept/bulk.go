package intercept

import (
	"runtime"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
)

// Merging epochs that wait saves what is written again. Large writes seldom are, and as one epoch a burst of them would reach the provider's
// store and the standby disks only after its last byte. So what the path has tagged as LargeData travels in epochs of a bounded size: the
// provider takes one in while the next is packaged.
const (
	bulkPerCore = 48 << 20 // bytes of an epoch: enough pieces that few workers wait for the last one
	bulkLayers  = 32       // that are kept apart at most: every read looks through all of them
	bulkStale   = 8        // an epoch of which one part in so many is written again is merged all the same
)

func bulkBytesDefault() int64 { return bulkPerCore * int64(min(max(runtime.NumCPU(), 2), 16)) }

// largeBytes is how much of m came in large writes.
func largeBytes(m *extent.Sealed) (n int64) {
	for e := range m.All() {
		if isLarge(e) {
			n += int64(e.Len)
		}
	}
	return n
}

func isLarge(e extent.Entry) bool {
	return !e.Zero() && classify.Tag(e.Tag).Class() == classify.LargeData
}

// bulkOf returns the first layers of run that have enough large data for an epoch, or all of run.
func (m *merger) bulkOf(run []*layer) []*layer {
	var large int64
	for i, l := range run {
		if large += l.large; large < m.bulkBytes {
			continue
		}
		var stale int64
		for _, l := range run[:i+1] {
			stale += l.overwrittenBy(run[i+1:])
		}
		if stale*bulkStale < large {
			return run[:i+1]
		}
		break
	}
	return run
}

// overwrittenBy is how many bytes later layers have written over the large data of l. All are complete.
func (l *layer) overwrittenBy(later []*layer) (n int64) {
	var over []extent.Entry
	for number := range uint32(len(*l.volumes.Load())) {
		for e := range l.sealed(number).All() {
			if !isLarge(e) {
				continue
			}
			over = over[:0]
			for _, o := range later {
				over = o.sealed(number).Append(over, e.Off, e.End())
			}
			for _, x := range over {
				n += int64(x.Len)
			}
		}
	}
	return n
}
