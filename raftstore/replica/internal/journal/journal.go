package journal

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Dir is the directory of the journals below that of the store.
const Dir = "journal"

// basePins owns the pins on the bases of a group's segments.
var basePins = ident.UUID{'j', 'o', 'u', 'r', 'n', 'a', 'l'}

// Policy is what the cluster demands of a group's journal.
type Policy struct {
	Known     bool          // false until the node has caught up with the cluster; nothing expires then
	Length    time.Duration // how far back the journal reaches; 0: the group has none
	NearQuota bool          // the journal must not keep points that retention has deleted
	Protected bool          // a minimum retention applies, so only a nearly full disk shortens the journal
}

// Options configure a Journal.
type Options struct {
	Policy     func(ident.GroupID) Policy // nil if no group has a journal
	QueueBytes int64                      // memory for packs that are not written yet

	// BlockBytes returns a function that estimates the size of a block in a store pack.
	BlockBytes func() func(pack uint32) float64
}

// Journal holds the journals of all groups of a node. It is safe for concurrent use.
type Journal struct {
	s      *store.Store
	groups *group.Table
	opt    Options
	wake   chan struct{} // has a buffer of one

	damaged atomic.Int64 // points that were found damaged since the last Scrub
	scratch atomic.Int64 // bytes of temporary files; see CountScratch

	lastDated atomic.Pointer[datedPoint] // the last result of GatewayTime, which an assembly asks for at each poll

	flushing sync.Mutex // keeps the tasks in order; taken before files
	files    sync.Mutex // held while a file is changed; taken before mu

	mu       sync.Mutex
	byGroup  map[ident.GroupID]*history
	tasks    []func() error // for Run, in order
	reserved int64          // bytes of packs that are being collected or wait in tasks
	short    bool           // space is so short that nothing is recorded
	pressure pressure
	unsaved  bool // the losses differ from their file
}

// history is the journal of one group.
type history struct {
	group    *group.Group
	segments []*segment // oldest first
	tail     tail
	losses   []Loss          // at most one for each cause
	skipping bool            // the present shortage of space has cost a point
	deleted  map[uint64]bool // points that were deleted by request since Load; their records may not be written yet
}

// New returns a Journal that is usable after Load.
func New(s *store.Store, groups *group.Table, opt Options) *Journal {
	opt.QueueBytes = min(opt.QueueBytes, queueBytesMax)
	if opt.Policy == nil {
		opt.Policy = func(ident.GroupID) Policy { return Policy{Known: true} }
	}
	return &Journal{s: s, groups: groups, opt: opt, wake: make(chan struct{}, 1), byGroup: map[ident.GroupID]*history{}}
}

// Load finds the segments, and pins their bases. It must be called before any point is forgotten.
// It removes what cannot be used, and only logs errors, because a node works without its journal.
func (j *Journal) Load() {
	names, err := j.s.Opt.FS.List(j.s.Path(Dir))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}

	lossesErr := j.loadLosses()
	err = errors.Join(err, lossesErr)

	for _, name := range names {
		if id, notGroup := ident.ParseUUID(name); notGroup == nil {
			loadErr := j.loadGroup(ident.GroupID{UUID: id})
			err = errors.Join(err, loadErr)
		} else if name != lossesFile || lossesErr != nil { // such as the scratch file of an interrupted assembly
			err = errors.Join(err, j.s.Opt.FS.RemoveAll(j.s.Path(Dir, name)))
		}
	}

	if err != nil {
		j.s.Opt.Logger.Warn("journal: a part of it cannot be loaded", "err", err)
	}
}

func (j *Journal) loadGroup(id ident.GroupID) error {
	names, err := j.s.Opt.FS.List(j.dir(id))
	if err != nil {
		return err
	}

	var bases []uint64
	for _, name := range names {
		digits, _, _ := strings.Cut(name, ".")
		if base, err := strconv.ParseUint(digits, 16, 64); err == nil {
			bases = append(bases, base)
		}
	}

	slices.Sort(bases)
	if len(bases) == 0 {
		return nil
	}

	g, err := j.groups.Get(id)
	if err != nil {
		return err
	}

	var segments []*segment
	unusable := map[*segment]bool{}
	for _, base := range slices.Compact(bases) {
		seg := &segment{group: id, base: base}
		segments = append(segments, seg)
		measureErr := j.measure(seg)
		_, baseErr := j.s.Index.Points.Point(id, base)

		failed := cmp.Or(baseErr, measureErr)
		unusable[seg] = failed != nil
		if failed != nil && !store.IsNoPoint(failed) {
			j.damaged.Add(max(1, seg.records))
			err = errors.Join(err, failed)
		}
	}

	j.mu.Lock()
	h := j.historyLocked(g)
	h.segments = segments
	j.removeLocked(h, CauseDamage, func(seg *segment) bool { return unusable[seg] })
	h.pin()
	j.mu.Unlock()

	j.Flush()
	return err
}

// measure sets the size and the times of a segment from its files. It reads only as many records as
// it needs.
func (j *Journal) measure(seg *segment) error {
	data, err := j.s.Opt.FS.Stat(j.path(seg, dataSuffix))
	if err != nil {
		return err
	}

	f, err := j.s.Opt.FS.Open(j.path(seg, indexSuffix))
	if err != nil {
		return err
	}
	defer f.Close()

	index, err := f.Stat()
	if err != nil {
		return err
	}

	seg.bytes = data.Size() + index.Size()
	count := min(index.Size()/recordBytes, segmentRecordsMax+1)
	seg.records = count

	timeAt := func(i int64) int64 {
		b := make([]byte, recordBytes)
		n, _ := f.ReadAt(b, i*recordBytes) // a record that cannot be read is missing
		return decodeRecord(b[:n], seg.base+uint64(i)).time
	}

	for i := int64(0); i < count && (seg.first == 0 || seg.last == 0); i++ {
		seg.first = cmp.Or(seg.first, timeAt(i))
		seg.last = cmp.Or(seg.last, timeAt(count-1-i))
	}

	if seg.first == 0 {
		return ErrDamaged
	}
	return nil
}

func (j *Journal) historyLocked(g *group.Group) *history {
	h := j.byGroup[g.ID()]
	if h == nil {
		h = &history{group: g, deleted: map[uint64]bool{}}
		j.byGroup[g.ID()] = h
	}
	return h
}

// pin keeps exactly the bases of the segments from being forgotten.
func (h *history) pin() {
	bases := make([]uint64, len(h.segments))
	for i, seg := range h.segments {
		bases[i] = seg.base
	}
	h.group.Pin(basePins, bases)
}

// histories returns the journals of all groups.
func (j *Journal) histories() []*history {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Values(j.byGroup))
}

// segments returns the present segments of a group, oldest first.
func (j *Journal) segments(id ident.GroupID) []*segment {
	j.mu.Lock()
	defer j.mu.Unlock()
	if h := j.byGroup[id]; h != nil {
		return slices.Clone(h.segments)
	}
	return nil
}

// Usage describes the journal of a group.
type Usage struct {
	Since int64 // the time of its oldest point, Unix nanoseconds; 0 if it is empty
	Bytes int64 // of its files

	PointBytes int64  // an estimate for the points that only the journal keeps
	Losses     []Loss // the early removals of parts that the rule would still keep
}

// Usage returns the Usage of a group's journal. It does not read the disk.
func (j *Journal) Usage(id ident.GroupID) (u Usage) {
	j.mu.Lock()
	defer j.mu.Unlock()

	h := j.byGroup[id]
	if h == nil {
		return u
	}

	for _, seg := range h.segments {
		u.Since = cmp.Or(u.Since, seg.first)
		u.Bytes += seg.bytes
		u.PointBytes += seg.kept.bytes
	}

	u.Losses = slices.Clone(h.losses)
	return u
}
