package intercept

import (
	"runtime"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
)

// Merging queued epochs avoids sending data that has been overwritten. Large writes are seldom overwritten, however, and a
// burst of them in a single epoch would reach the provider's store and the standby disks only after its last byte. Writes
// tagged as LargeData are therefore sent in epochs of bounded size, so that the provider ingests one epoch while the next is
// packaged.
const (
	bulkPerCore = 48 << 20 // epoch bytes per core: enough pieces that few workers wait for the last one
	bulkLayers  = 32       // most layers to keep unmerged, because every read searches all of them
	bulkStale   = 8        // an epoch is merged anyway if 1/8 of it has been overwritten
)

func bulkBytesDefault() int64 { return bulkPerCore * int64(min(max(runtime.NumCPU(), 2), 16)) }

// largeBytes returns the number of bytes of m that came from large writes.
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

// bulkOf returns the shortest prefix of run that has enough large data for an epoch of its own, or all of run.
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

// overwrittenBy returns the number of bytes of l's large data that later layers have overwritten. All layers must be complete.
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
