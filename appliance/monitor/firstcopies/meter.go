package firstcopies

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// The rate is that of the latest half of the time so far, within these bounds. That evens out the
// changes of turn, and still follows a change of the link or of the share of duplicates.
const (
	windowMin = 10 * time.Second
	windowMax = time.Hour

	rateAfter   = 3 * time.Second // no rate is given for a shorter time
	sampleEvery = time.Second     // at most
)

// Meter follows the first copies of one gateway, from the start of one until none is left. The zero
// value is ready to use. It is safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	copies  map[string]*firstCopy // by the UUID of the machine's group or of the volume
	began   time.Time
	data    int64    // bytes sent since began, without empty space
	samples []sample // of data, oldest first
}

type sample struct {
	at   time.Time
	data int64
}

// firstCopy is the state of one machine or volume in one status.
type firstCopy struct {
	api.FirstSync
	name      string
	complete  bool
	estimated bool  // TotalBytes is an estimate, because the machine is still being read
	written   int64 // bytes of the machine's last sealed round
}

func (c *firstCopy) sent() int64     { return c.TotalBytes - c.LeftBytes }
func (c *firstCopy) dataLeft() int64 { return c.LeftBytes - c.EmptyBytes }

// copiesOf returns the running and the complete copies of st. A machine whose first copy is paused or
// failing is left out, because its end cannot be foreseen.
func copiesOf(st *api.Status) map[string]*firstCopy {
	copies := make(map[string]*firstCopy)
	for _, v := range st.Volumes {
		if v.FirstSync == nil {
			copies[v.ID] = &firstCopy{complete: true}
		} else {
			copies[v.ID] = &firstCopy{FirstSync: *v.FirstSync, name: v.Name}
		}
	}

	for _, g := range st.Groups {
		switch p := g.Protection; {
		case p == nil:
		case p.FirstCopy != nil:
			copies[g.ID] = &firstCopy{FirstSync: *p.FirstCopy, name: p.Machine, estimated: p.Last == nil}
		case p.Point != nil && p.Last != nil:
			copies[g.ID] = &firstCopy{complete: true, written: p.Last.Written}
		}
	}
	return copies
}

// Observe takes the gateway's status at the time now, and returns the progress of its first copies,
// or nil if none is running. It must be called every few seconds.
func (m *Meter) Observe(now time.Time, st *api.Status) *api.FirstCopies {
	copies := copiesOf(st)
	m.mu.Lock()
	defer m.mu.Unlock()

	m.update(copies)
	out, dataLeft := m.sum()
	if out.Complete == out.Count {
		m.copies = nil
		m.samples = nil
		m.data = 0
		return nil
	}

	if rate := m.rate(now); rate > 0 {
		out.BytesPerSecond, out.SecondsLeft = rate, float64(dataLeft)/rate
	}

	// The estimate of a single copy is known sooner, and includes the time to read empty space.
	for _, c := range m.copies {
		if out.Count == 1 && c.SecondsLeft > 0 {
			out.BytesPerSecond, out.SecondsLeft = c.BytesPerSecond, c.SecondsLeft
		}
	}
	return &out
}

// update replaces the known copies, and adds their progress to data. Of the complete copies, it keeps
// those that it has seen running.
func (m *Meter) update(copies map[string]*firstCopy) {
	for id, now := range copies {
		before := m.copies[id]
		if before == nil {
			if now.complete {
				delete(copies, id)
			}
			continue
		}

		if now.complete {
			now.TotalBytes = before.TotalBytes
			if before.estimated {
				now.TotalBytes = max(now.written, before.sent())
			}
		}

		// Progress through empty space is much faster, and would distort the rate of the data.
		emptySent := max(before.EmptyBytes-now.EmptyBytes, 0)
		if sent := now.sent() - before.sent(); sent > 0 {
			m.data += max(sent-emptySent, 0)
		}
	}
	m.copies = copies
}

// sum adds up the copies, and also returns the bytes that are left without empty space.
func (m *Meter) sum() (out api.FirstCopies, dataLeft int64) {
	for _, c := range m.copies {
		out.Count++
		out.TotalBytes += c.TotalBytes
		out.LeftBytes += c.LeftBytes
		dataLeft += c.dataLeft()

		if c.complete {
			out.Complete++
		}
		if c.Turn == api.TurnHeld { // the volumes of one group share its turn
			out.Turn = min(cmp.Or(out.Turn, c.name), c.name)
		}
	}
	return out, dataLeft
}

// rate records a sample, and returns the recent bytes per second, or 0 if they are not known.
func (m *Meter) rate(now time.Time) float64 {
	if len(m.samples) == 0 {
		m.began = now
	}
	if n := len(m.samples); n == 0 || now.Sub(m.samples[n-1].at) >= sampleEvery {
		m.samples = append(m.samples, sample{now, m.data})
	}

	// The newest sample before the window stays, so that the whole window is covered.
	window := min(max(now.Sub(m.began)/2, windowMin), windowMax)
	inside := slices.IndexFunc(m.samples, func(s sample) bool { return now.Sub(s.at) < window })
	m.samples = m.samples[max(inside-1, 0):]

	oldest := m.samples[0]
	if elapsed := now.Sub(oldest.at); elapsed >= rateAfter {
		return float64(m.data-oldest.data) / elapsed.Seconds()
	}
	return 0
}
