package protectservice

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksample"
)

// estimateAfter is how long a round must have run before its rate says anything.
const estimateAfter = 5 * time.Second

// secondsLeft estimates the rest of a round from its average rate, which includes the waits for its
// turns and for the link. It returns 0 if there is no estimate.
func secondsLeft(report api.ProtectorReport, elapsed time.Duration) float64 {
	if elapsed < estimateAfter || report.Done <= 0 || report.Total <= report.Done || report.Waiting != "" {
		return 0
	}
	return elapsed.Seconds() * float64(report.Total-report.Done) / float64(report.Done)
}

// advanced reports whether a round has come closer to its seal between two reports. A server that
// writes too much for a round to be sealed keeps reading, but says that it is waiting.
func advanced(before, now api.ProtectorReport) bool {
	return now.Round == before.Round && now.Waiting == "" && (now.Done > before.Done || now.Queued > before.Queued)
}

// recountAfter is how long a copyCount stays in use while the round continues. Counting lists the
// extents of all disks.
const recountAfter = time.Second

// copyCount is the latest count of the data of a first copy.
type copyCount struct {
	allocated atomic.Int64 // api.RoundBegin.Allocated of the latest round
	waited    atomic.Bool  // the copy has waited for its turn, so the time of its round says nothing
	sample    blocksample.Sample

	sync.Mutex
	at             time.Time
	end, committed ident.Seq // the last write and the last commit at that time

	received    int64   // bytes that have arrived at the gateway
	uncommitted int64   // the part of received that no commit contains
	read        float64 // the fraction of the disks from which received comes
}

// FirstCopyLeft implements group.Protector. It ignores the allocated size, which leaves out backing
// images.
func (m *machine) FirstCopyLeft() int64 {
	if counted := m.countFirstCopy(new(m.describeSource()), 0); counted != nil {
		return counted.LeftBytes
	}
	return m.diskBytes()
}

// FirstCopySample implements group.Protector.
func (m *machine) FirstCopySample() *blocksample.Sample { return &m.firstCopy.sample }

func (m *machine) diskBytes() (n int64) {
	for _, v := range m.path.Volumes() {
		n += v.Size()
	}
	return n
}

// describeFirstCopy returns how much of the first copy has reached the provider, or nil if the
// machine's disks are not known yet. p has the machine's rounds.
func (m *machine) describeFirstCopy(p *api.Protection) *api.FirstSync {
	turn := m.sys.Turn()
	if turn == api.TurnAwaited {
		m.firstCopy.waited.Store(true)
	}

	allocated := m.firstCopy.allocated.Load()
	expected := allocated + allocated/7 // the source deducts up to an eighth
	if counted := m.countFirstCopy(p, expected); counted != nil {
		return counted.WithTurn(turn)
	}
	if size := cmp.Or(expected, m.diskBytes()); size > 0 {
		return api.FirstSync{TotalBytes: size, LeftBytes: size}.WithTurn(turn)
	}
	return nil
}

// countFirstCopy returns the progress of the first copy, or nil if no data has been counted yet. The
// gateway may read the machine much faster than the link carries the data. expected is the size of
// the data if the source knows it, and otherwise 0.
func (m *machine) countFirstCopy(p *api.Protection, expected int64) *api.FirstSync {
	received, read, readingLeft := int64(0), 1.0, 0.0
	switch open := p.Round; {
	case p.Last != nil:
		received = p.Last.Written
	case open != nil && open.Done > 0 && open.Total > 0:
		received, readingLeft = open.Written, open.Left
		read = min(float64(open.Done)/float64(open.Total), 1)
	default:
		return nil
	}

	count := &m.firstCopy
	count.Lock()
	defer count.Unlock()

	end, committed := m.path.LastSeq(), m.path.Ledger().Committed.End
	outdated := (end != count.end || read != count.read) && time.Since(count.at) >= recountAfter
	justRead := read == 1 && count.read != 1
	if outdated || justRead || committed != count.committed {
		count.at = time.Now()
		count.end = end
		count.committed = committed
		count.uncommitted = m.uncommittedBytes()
		count.read = read

		// A round that was resumed, or a later one, has written only a part of the copy.
		count.received = max(count.received, received, count.uncommitted)
	}
	if count.received == 0 {
		return nil
	}

	// Unless the source knows better, the rest of the disks is assumed to hold as much data as the
	// part that was read. Protectors send whole chunks, and so a little more than is allocated.
	total := int64(float64(count.received) / count.read)
	if count.read < 1 && count.received <= expected+expected/8 {
		total = max(expected, count.received)
	}
	if count.waited.Load() {
		readingLeft = 0
	}

	crossed, rate := m.sys.Crossed()
	out := &api.FirstSync{
		TotalBytes:     total,
		BytesPerSecond: cmp.Or(rate, m.path.Pending().Draining),
		SecondsLeft:    readingLeft,
	}
	out.LeftBytes = out.TotalBytes - count.received + max(count.uncommitted-crossed, 0)
	if out.BytesPerSecond > 0 {
		out.SecondsLeft = max(readingLeft, float64(out.LeftBytes)/out.BytesPerSecond)
	}
	return out
}
