package compression

import (
	"sync"
	"time"
)

const (
	SegmentBytes   = 128 << 20 // amount of a point after which the method is chosen again
	probeEvery     = 8         // one segment in this many tries the slower method
	lightPenalty   = 1.5       // weight of light compression's time; such data is also decompressed for standby disks
	backlogDivisor = 8         // uncompressed data may take one part in this many of the free space
)

// Policy chooses between light compression and no compression for points that must be stored fast. No compression saves processor
// time, but doubles the writes, because the data is compressed later. The policy picks whichever method has recently been faster.
// The zero Policy is ready to use, and is safe for concurrent use.
type Policy struct {
	mu         sync.Mutex
	last       time.Time // when frames were last stored fast
	light, raw cost
	segments   int
	pending    int64 // see Backlog
}

// cost is a moving sum of the time spent and the bytes stored with one method.
type cost struct{ seconds, bytes float64 }

func (e *cost) add(s Segment) {
	const kept = 0.75
	e.seconds, e.bytes = e.seconds*kept+s.Took.Seconds(), e.bytes*kept+float64(s.Bytes)
}

// perByte returns 0 for a method that has not been tried, so that it is chosen next.
func (e *cost) perByte() float64 { return e.seconds / max(e.bytes, 1) }

// Segment is a part of a point that is stored with one method. The writer fills in the measurements.
type Segment struct {
	Raw     bool
	Bytes   int64 // size of the content; 0 if the segment has not begun
	Backlog int64 // size of the frames that must be compressed later
	Took    time.Duration
}

// Begin chooses the method for the next segment. free is the disk space, in bytes, that uncompressed data may count on.
func (p *Policy) Begin(free int64) Segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending+SegmentBytes > free/backlogDivisor {
		return Segment{}
	}
	raw := p.raw.perByte() <= lightPenalty*p.light.perByte()
	if p.segments++; p.segments%probeEvery == 0 {
		raw = !raw
	}
	return Segment{Raw: raw}
}

// End adds the measurements of a finished segment.
func (p *Policy) End(s Segment) {
	if s.Bytes == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.Raw {
		p.raw.add(s)
		p.pending += s.Backlog
	} else {
		p.light.add(s)
	}
}

// NoteActivity records that frames were stored fast at the given time.
func (p *Policy) NoteActivity(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = now
}

// IdleFor returns the time since frames were last stored fast.
func (p *Policy) IdleFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.last)
}

// ClearBacklog records that all data has been recompressed.
func (p *Policy) ClearBacklog() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = 0
}

// Backlog returns the number of compressible bytes that were stored uncompressed and wait to be compressed.
func (p *Policy) Backlog() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending
}
