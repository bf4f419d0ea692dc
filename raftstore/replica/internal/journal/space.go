package journal

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// The alert capacity fires when less than a tenth of a file system, or less than 5/4 of its
// reserve, has been free for a minute. The journals wait a little longer. They then give way until
// an eighth is free, so that the alert ends, or until they are small.
const (
	alertDivisor = 10
	alertDelay   = 75 * time.Second
	freeDivisor  = 8
	smallBytes   = 64 << 20
)

// assemblyMargin is how many bytes before the limit of the journals an assembly stops, because its
// index entries take space too.
const assemblyMargin = 8 << 20

// reclaimTime is how long the space of a released base counts as free, because the store reclaims
// it in the background.
const reclaimTime = time.Minute

// measureRest is how many times as long as it has worked RunMeasure rests.
const measureRest = 20

// pressure is what FreeSpace remembers between its calls.
type pressure struct {
	alertSince time.Time // since when the condition of the alert has held; zero if it does not hold
	crowded    bool      // the alert has fired, and too little has been freed since
	released   int64     // bytes of the bases that were released lately
	releasedAt time.Time
}

// FreeSpace shortens the largest journals while the file system is short of space. now is a reading
// of the monotonic clock.
//
// Close to the reserve, every journal gives way at once, so that the node refuses no pack. Before
// that, those under a minimum retention stay, because a source can fill the node.
func (j *Journal) FreeSpace(now time.Time) {
	for j.shortenLargest(now) {
		j.Flush()
	}
}

// shortenLargest removes the oldest segment of the largest journal that must give way, and reports
// whether there was one.
func (j *Journal) shortenLargest(now time.Time) bool {
	short, crowded := j.checkSpace(now)
	if !short && !crowded {
		return false
	}

	candidates := j.histories()
	if !short {
		candidates = slices.DeleteFunc(candidates, func(h *history) bool {
			policy := j.opt.Policy(h.group.ID())
			return !policy.Known || policy.Protected
		})
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	var largest *history
	var most, total int64
	for _, h := range candidates {
		bytes := h.localBytes()
		total += bytes
		if bytes > most {
			largest, most = h, bytes
		}
	}

	if largest == nil || (!short && total <= smallBytes) {
		return false
	}

	oldest := largest.segments[0]
	j.pressure.released += oldest.kept.localBytes
	j.pressure.releasedAt = now
	j.removeLocked(largest, CauseSpace, func(seg *segment) bool { return seg == oldest })
	return true
}

// limits returns the free bytes below which the alert capacity fires, and below which all journals
// give way, on a file system of the given size.
func (j *Journal) limits(size int64) (alertBelow, shortBelow int64) {
	reserve := j.s.Opt.ReserveBytes
	alertBelow = max(size/alertDivisor, reserve+reserve/4)
	return alertBelow, min(2*reserve, (reserve+alertBelow)/2)
}

// CountScratch adds bytes, which may be negative, to the size of the assemblies' temporary files.
// That space counts as free, because a temporary need must not remove a journal for good.
func (j *Journal) CountScratch(bytes int64) { j.scratch.Add(bytes) }

// CheckAssemblySpace returns storepack.ErrFull if an assembly that writes so many more bytes would
// take the space that the journals or new points need.
func (j *Journal) CheckAssemblySpace(bytes int64) error {
	usage, err := j.s.Opt.FS.GetDiskUsage(j.s.Path())
	if err != nil || usage.TotalBytes == 0 {
		return nil // the write itself fails if the disk is full
	}

	reserve := j.s.Opt.ReserveBytes
	_, shortBelow := j.limits(int64(usage.TotalBytes))
	needed := max(shortBelow+min(assemblyMargin, reserve/8), reserve+reserve/2) + bytes
	if free := int64(usage.AvailBytes); free < needed {
		return fmt.Errorf("%w: the assembly needs more space: only %d MiB are free, and the node keeps %d MiB for its journals and for new points",
			storepack.ErrFull, free>>20, needed>>20)
	}
	return nil
}

// checkSpace reports whether the file system is close to its reserve, and whether it has had too
// little free space since the alert capacity fired.
func (j *Journal) checkSpace(now time.Time) (short, crowded bool) {
	usage, err := j.s.Opt.FS.GetDiskUsage(j.s.Path())
	if err != nil || usage.TotalBytes == 0 {
		return false, false
	}

	size := int64(usage.TotalBytes)
	free := int64(usage.AvailBytes) + j.scratch.Load()
	alertBelow, shortBelow := j.limits(size)

	j.mu.Lock()
	defer j.mu.Unlock()

	p := &j.pressure
	if free >= alertBelow {
		p.alertSince = time.Time{}
	} else if p.alertSince.IsZero() {
		p.alertSince = now
	}
	if now.Sub(p.releasedAt) > reclaimTime {
		p.released = 0
	}

	alerted := !p.alertSince.IsZero() && now.Sub(p.alertSince) >= alertDelay
	p.crowded = (p.crowded || alerted) && free+p.released < max(size/freeDivisor, alertBelow)

	short = free < shortBelow
	if j.short && !short {
		j.endSkippingLocked()
	}

	j.short = short
	return j.short, p.crowded
}

// localBytes returns the space that the journal takes on the node's disk.
func (h *history) localBytes() (bytes int64) {
	for _, seg := range h.segments {
		bytes += seg.bytes + seg.kept.localBytes
	}
	return bytes
}

// baseSize is the estimated size of the blocks that only the journal keeps in a segment's base. A
// block that several bases share counts for the newest of them, whose removal frees it. The size is
// zero while the cluster retains the base.
type baseSize struct {
	bytes      int64
	localBytes int64 // the part that is not in the bucket

	// The size is valid while these are the base's neighbours: the nearest earlier retained point,
	// or 0, and the next stored point.
	retained, next uint64
}

// RunMeasure keeps the sizes of the bases up to date, until the store is closed.
func (j *Journal) RunMeasure() {
	j.s.LowerPriority()

	for rest := policyInterval; ; {
		select {
		case <-j.s.Ctx.Done():
			return
		case <-time.After(rest):
		}

		began := time.Now()
		j.MeasureBases()
		rest = max(policyInterval, measureRest*time.Since(began))
	}
}

// MeasureBases updates the sizes of the bases. A base that cannot be measured, such as while a
// neighbour is being forgotten, keeps its former size.
func (j *Journal) MeasureBases() {
	for _, h := range j.histories() {
		if !j.opt.Policy(h.group.ID()).Known {
			continue
		}
		if err := j.measureGroup(h); err != nil {
			j.s.Opt.Logger.Debug("journal: its points cannot be measured", "group", h.group.ID(), "err", err)
		}
	}
}

func (j *Journal) measureGroup(h *history) error {
	unretained := map[uint64]*segment{}
	j.mu.Lock()
	for _, seg := range h.segments {
		if h.group.Retains(seg.base) {
			seg.kept = baseSize{}
		} else {
			unretained[seg.base] = seg
		}
	}
	j.mu.Unlock()

	if len(unretained) == 0 {
		return nil
	}

	var retained, previous uint64
	return j.s.Index.Points.Numbers(h.group.ID(), func(number uint64, forgetting bool) error {
		if forgetting {
			return nil
		}
		if seg := unretained[previous]; seg != nil {
			if err := j.measureBase(seg, baseSize{retained: retained, next: number}); err != nil {
				return err
			}
		}

		if h.group.Retains(number) {
			retained = number
		}
		previous = number
		return nil
	})
}

// measureBase sets the size of a segment's base, given its neighbours in size.
func (j *Journal) measureBase(seg *segment, size baseSize) error {
	j.mu.Lock()
	current := seg.kept.retained == size.retained && seg.kept.next == size.next
	j.mu.Unlock()

	if current {
		return nil
	}

	var points [3]*index.Point
	for i, number := range []uint64{size.retained, seg.base, size.next} {
		points[i] = &index.Point{}
		if number == 0 {
			continue
		}

		point, err := j.s.Index.Points.Point(seg.group, number)
		if err != nil {
			return err
		}
		points[i] = point
	}

	m := measurement{j: j, blockBytes: j.opt.BlockBytes(), retained: points[0], base: points[1], next: points[2]}
	for _, volume := range m.base.Volumes {
		if err := m.addVolume(volume); err != nil {
			return err
		}
	}

	size.bytes = int64(m.bytes)
	size.localBytes = int64(m.localBytes)

	j.mu.Lock()
	defer j.mu.Unlock()
	seg.kept = size
	return nil
}

// measurement sums up the blocks of a base that neither of two other points has.
type measurement struct {
	j                    *Journal
	blockBytes           func(pack uint32) float64
	retained, base, next *index.Point

	bytes, localBytes float64
}

func hasVolume(p *index.Point, v index.Volume) bool {
	other := p.Find(v.ID)
	return other != nil && other.Number == v.Number
}

func (m *measurement) addVolume(v index.Volume) (err error) {
	reader, err := m.j.s.Index.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()

	var slots *roaring64.Bitmap
	if hasVolume(m.next, v) {
		slots, err = m.j.s.Index.Changed(v.Number, m.base.Number, m.next.Number)
	} else {
		slots, err = reader.Slots(v.Number, m.base.Number)
	}
	if err != nil {
		return err
	}

	for slot := range roaring64.Values(slots) {
		if err := m.j.s.Ctx.Err(); err != nil {
			return err
		}
		if err := m.addSlot(reader, v, slot); err != nil {
			return err
		}
	}

	return nil
}

func (m *measurement) addSlot(reader *index.Reader, v index.Volume, slot uint64) error {
	var entries [3]index.Slot
	for i, p := range []*index.Point{m.retained, m.base, m.next} {
		if !hasVolume(p, v) {
			continue
		}
		if _, err := reader.Lookup(v.Number, slot, p.Number, &entries[i]); err != nil {
			return err
		}
	}

	for i, block := range entries[1] {
		before, after := entries[0][i].Locs(), entries[2][i].Locs()
		for form, at := range block.Locs() {
			if at == (index.Loc{}) || at == before[form] || at == after[form] {
				continue
			}

			bytes := m.blockBytes(at.Pack)
			m.bytes += bytes
			if !storepack.IsShared(at.Pack) {
				m.localBytes += bytes
			}
		}
	}

	return nil
}
