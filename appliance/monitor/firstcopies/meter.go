package firstcopies

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/blocksample"
)

// The rate is that of the latest half of the time so far, within these bounds. That evens out the
// changes of turn, and still follows a change of the link or of the share of duplicates.
const (
	windowMin = 10 * time.Second
	windowMax = time.Hour

	rateAfter   = 3 * time.Second // no rate is given for a shorter time
	recordEvery = time.Second     // at most
)

// duplicateCost is the time of a block that the provider already has, as a share of that of a new one.
const duplicateCost = 1.0 / 16

// Meter follows the first copies of one gateway, from the start of one until none is left. The zero
// value is ready to use. It is safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	copies  map[string]*firstCopy // by the UUID of the machine's group or of the volume
	began   time.Time
	sent    amount   // since began
	history []record // of sent, oldest first
}

// amount is a number of bytes without empty space.
type amount struct {
	data float64
	work float64 // the same, but duplicates count with duplicateCost
}

type record struct {
	at time.Time
	amount
}

// firstCopy is the state of one machine or volume in one status.
type firstCopy struct {
	api.FirstSync
	name      string
	complete  bool
	estimated bool  // TotalBytes is an estimate, because the machine is still being read
	written   int64 // bytes of the machine's last sealed round

	sample *blocksample.Sample // nil if the gateway does not have the data before it is sent
	weight float64             // the average work for one of its bytes
}

func (c *firstCopy) sent() int64 { return c.TotalBytes - c.LeftBytes }

// rank orders the copies as they are probably sent.
func (c *firstCopy) rank() int64 {
	if c.Turn == api.TurnHeld {
		return min(c.LeftBytes, 1)
	}
	return c.LeftBytes
}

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
// or nil if none is running. It must be called every few seconds. samples has the machines' samples
// by the UUIDs of their groups.
func (m *Meter) Observe(now time.Time, st *api.Status, samples map[string]*blocksample.Sample) *api.FirstCopies {
	copies := copiesOf(st)
	for id, c := range copies {
		c.sample = samples[id]
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.update(copies)
	out, workLeft := m.sum()
	if out.Complete == out.Count {
		m.copies = nil
		m.history = nil
		m.sent = amount{}
		return nil
	}

	if rate := m.rate(now); rate.work > 0 {
		out.BytesPerSecond, out.SecondsLeft = rate.data, workLeft/rate.work
	}

	// The estimate of a single copy is known sooner, and includes the time to read empty space.
	for _, c := range m.copies {
		if out.Count == 1 && c.SecondsLeft > 0 {
			out.BytesPerSecond, out.SecondsLeft = c.BytesPerSecond, c.SecondsLeft
		}
	}
	return &out
}

// update replaces the known copies, and adds their progress to sent. Of the complete copies, it keeps
// those that it has seen running.
func (m *Meter) update(copies map[string]*firstCopy) {
	maps.DeleteFunc(copies, func(id string, c *firstCopy) bool { return c.complete && m.copies[id] == nil })
	weigh(slices.Collect(maps.Values(copies)))

	for id, now := range copies {
		before := m.copies[id]
		if before == nil {
			continue
		}

		if now.complete {
			now.weight = before.weight
			now.TotalBytes = before.TotalBytes
			if before.estimated {
				now.TotalBytes = max(now.written, before.sent())
			}
		}

		// Progress through empty space is much faster, and would distort the rate of the data.
		emptySent := max(before.EmptyBytes-now.EmptyBytes, 0)
		if sent := now.sent() - before.sent(); sent > 0 {
			data := float64(max(sent-emptySent, 0))
			m.sent.data += data
			m.sent.work += data * now.weight
		}
	}
	m.copies = copies
}

// weigh sets the weights of the copies. What a copy shares with an earlier one does not cross the link,
// so the rate of a template's first clone would otherwise promise too little for the others.
func weigh(copies []*firstCopy) {
	slices.SortFunc(copies, func(a, b *firstCopy) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.name, b.name))
	})

	var samples []*blocksample.Sample
	for _, c := range copies {
		samples = append(samples, c.sample)
	}

	for i, duplicates := range blocksample.Duplicates(samples) {
		share := float64(duplicates) / float64(max(copies[i].TotalBytes, duplicates, 1))
		copies[i].weight = 1 - share + share*duplicateCost
	}
}

// sum adds up the copies, and also returns the work that is left.
func (m *Meter) sum() (out api.FirstCopies, workLeft float64) {
	for _, c := range m.copies {
		out.Count++
		out.TotalBytes += c.TotalBytes
		out.LeftBytes += c.LeftBytes
		workLeft += float64(c.LeftBytes-c.EmptyBytes) * c.weight

		if c.complete {
			out.Complete++
		}
		if c.Turn == api.TurnHeld { // the volumes of one group share its turn
			out.Turn = min(cmp.Or(out.Turn, c.name), c.name)
		}
	}
	return out, workLeft
}

// rate adds a record, and returns the recent amount per second, or zero if it is not known.
func (m *Meter) rate(now time.Time) amount {
	if len(m.history) == 0 {
		m.began = now
	}
	if n := len(m.history); n == 0 || now.Sub(m.history[n-1].at) >= recordEvery {
		m.history = append(m.history, record{now, m.sent})
	}

	// The newest record before the window stays, so that the whole window is covered.
	window := min(max(now.Sub(m.began)/2, windowMin), windowMax)
	inside := slices.IndexFunc(m.history, func(r record) bool { return now.Sub(r.at) < window })
	m.history = m.history[max(inside-1, 0):]

	oldest := m.history[0]
	elapsed := now.Sub(oldest.at)
	if elapsed < rateAfter {
		return amount{}
	}
	return amount{(m.sent.data - oldest.data) / elapsed.Seconds(), (m.sent.work - oldest.work) / elapsed.Seconds()}
}
