package intercept

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// layer indexes the writes in one interval of the log. The newest layer accepts inserts. Sealing
// ends the interval, and once its last write is complete, the layer's maps are converted to sorted
// arrays.
type layer struct {
	first  ident.Seq // first sequence number of the interval
	start  wal.Pos   // no record of the interval is before this position
	before *table    // the volume table at its beginning

	mu      sync.Mutex // serializes additions to volumes
	volumes atomic.Pointer[[]*layerVolume]

	// The following fields are set when the layer is sealed, under the log's lock and the stacks
	// lock. Until then end is 0.
	end      ident.Seq
	endPos   wal.Pos
	after    *table // the volume table at its end
	name     string // name of the point; empty if it has none
	sealedAt time.Time
	oldest   time.Time // when the first epoch that was merged into this one was sealed
	began    time.Time // arrival of the first write; set in an open layer only if that was before the restart

	large     int64       // bytes from large writes; set before complete
	merged    bool        // made from several layers; set before the layer is published
	complete  atomic.Bool // all writes are inserted and the maps are sealed
	handedOut atomic.Bool // the layer belongs to an epoch that is being replicated
	busy      bool        // being destaged; guarded by the stacks lock
}

// layerVolume holds a layer's writes to one volume. Either active or sealed is set.
type layerVolume struct {
	active    atomic.Pointer[extent.Active]
	sealed    atomic.Pointer[extent.Sealed]
	hostBytes atomic.Int64
	payload   atomic.Int64 // hostBytes without discards and zeroing
	expected  atomic.Int64 // pack bytes that the tags predict; includes overwritten data until the map is sealed
}

// seal sets the sorted map of v, and returns its bytes of bulk data.
func (v *layerVolume) seal(m *extent.Sealed) (large int64) {
	var expected int64
	for e := range m.All() {
		expected += classify.Tag(e.Tag).Estimate(int64(e.Len))
		if isLarge(e) {
			large += int64(e.Len)
		}
	}
	v.expected.Store(expected)
	v.sealed.Store(m)
	return large
}

// expected returns the pack bytes that the tags of the layer's writes predict.
func (l *layer) expected() (n int64) {
	for _, v := range *l.volumes.Load() {
		if v != nil {
			n += v.expected.Load()
		}
	}
	return n
}

func newLayer(first ident.Seq, start wal.Pos, before *table) *layer {
	l := &layer{first: first, start: start, before: before}
	l.volumes.Store(&[]*layerVolume{})
	return l
}

// volume returns the layer's writes to a volume, or nil if there are none.
func (l *layer) volume(number uint32) *layerVolume {
	list := *l.volumes.Load()
	if int(number) >= len(list) {
		return nil
	}
	return list[number]
}

// writable is like volume, but creates the entry if it is missing.
func (l *layer) writable(number uint32) *layerVolume {
	if v := l.volume(number); v != nil {
		return v
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if v := l.volume(number); v != nil {
		return v
	}

	list := make([]*layerVolume, max(int(number)+1, len(*l.volumes.Load())))
	copy(list, *l.volumes.Load())
	v := new(layerVolume)
	v.active.Store(extent.NewActive())
	list[number] = v
	l.volumes.Store(&list)
	return v
}

// get returns the map of v as it is now.
func (v *layerVolume) get() extent.Map {
	if s := v.sealed.Load(); s != nil {
		return s
	}
	if a := v.active.Load(); a != nil {
		return a
	}
	return v.sealed.Load()
}

// finish converts the layer's maps to sorted arrays. All writes of the interval must have been
// inserted.
func (l *layer) finish() {
	for _, v := range *l.volumes.Load() {
		if v != nil {
			l.large += v.seal(v.active.Load().Seal())
			v.active.Store(nil)
		}
	}
	l.complete.Store(true)
}

// sealed returns the sorted map of a volume in a complete layer. It is empty if the layer did not
// write to the volume.
func (l *layer) sealed(number uint32) *extent.Sealed {
	if v := l.volume(number); v != nil {
		return v.sealed.Load()
	}
	return new(extent.Sealed)
}

// mergeLayers merges consecutive complete layers, given oldest first, into one.
func mergeLayers(run []*layer) *layer {
	if len(run) == 1 {
		return run[0]
	}

	first, last := run[0], run[len(run)-1]
	m := newLayer(first.first, first.start, first.before)
	m.end, m.endPos, m.after = last.end, last.endPos, last.after
	m.merged = true
	m.name, m.sealedAt, m.oldest, m.began = last.name, last.sealedAt, first.oldest, first.began

	width := 0
	for _, l := range run {
		width = max(width, len(*l.volumes.Load()))
	}

	list := make([]*layerVolume, width)
	for number := range list {
		merged := new(extent.Sealed)
		var host, payload int64
		for _, l := range run {
			if v := l.volume(uint32(number)); v != nil {
				merged = extent.Merge(v.sealed.Load(), merged)
				host += v.hostBytes.Load()
				payload += v.payload.Load()
			}
		}

		v := new(layerVolume)
		m.large += v.seal(merged)
		v.hostBytes.Store(host)
		v.payload.Store(payload)
		list[number] = v
	}

	m.volumes.Store(&list)
	m.complete.Store(true)
	return m
}

// len is the number of entries of a complete layer.
func (l *layer) len() int {
	n := 0
	for _, v := range *l.volumes.Load() {
		if v != nil {
			n += v.sealed.Load().Len()
		}
	}
	return n
}

// seal sets the end of the interval; called with the stacks locked.
func (l *layer) seal(end ident.Seq, endPos wal.Pos, after *table, name string, at time.Time) {
	l.end, l.endPos, l.after, l.name, l.sealedAt, l.oldest = end, endPos, after, name, at, at
	l.began = cmp.Or(l.began, at)
}
