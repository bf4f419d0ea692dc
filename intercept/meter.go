package intercept

import (
	"sync"
	"time"
)

// rateMeter measures how fast hosts write and how fast that is committed.
type rateMeter struct {
	sync.Mutex
	wrote      uint64 // bytes at the last sample
	at         time.Time
	quiet      int       // samples in a row without a write
	writeRate  float64   // bytes per second, of late
	committed  time.Time // when the last epoch was
	commitRate float64   // bytes per second, of the last epochs; 0: none was committed yet
}

const (
	meterEvery = time.Second
	meterFresh = 0.3 // weight of the newest value
	meterQuiet = 6   // samples without a write that end a burst: more than a journal waits between commits
)

// blend is the moving average of rates; the first is taken as it is.
func blend(old, fresh float64) float64 {
	if old == 0 {
		return fresh
	}
	return (1-meterFresh)*old + meterFresh*fresh
}

// sample notes that hosts had written bytes in all.
func (m *rateMeter) sample(wrote uint64, now time.Time) {
	m.Lock()
	defer m.Unlock()
	took := now.Sub(m.at).Seconds()
	if !m.at.IsZero() && took > 0 && wrote >= m.wrote {
		rate := float64(wrote-m.wrote) / took
		if m.quiet++; rate > 0 {
			m.quiet = 0
		}
		if m.writeRate = blend(m.writeRate, rate); m.writeRate < 1 || m.quiet >= meterQuiet {
			m.writeRate = 0
		}
	}
	m.wrote, m.at = wrote, now
}

func (m *rateMeter) resume(now time.Time) {
	m.Lock()
	defer m.Unlock()
	m.at = now
}

// commit notes that an epoch, which was taken at a moment and holds bytes of hosts, is committed.
func (m *rateMeter) commit(bytes int64, taken, now time.Time) {
	m.Lock()
	defer m.Unlock()
	if m.committed.After(taken) {
		taken = m.committed
	}
	m.committed = now
	if took := now.Sub(taken).Seconds(); took > 0 && bytes > 0 {
		m.commitRate = blend(m.commitRate, float64(bytes)/took)
	}
}

func (m *rateMeter) rates() (dirtying, draining float64) {
	m.Lock()
	defer m.Unlock()
	return m.writeRate, m.commitRate
}

// sampleMeter notes what hosts have written up to now, and how long they waited. The sealer alone calls it; when it has just
// woken, the time in which the group was idle is left out.
func (g *Group) sampleMeter(woken bool) {
	var wrote uint64
	now := g.opt.Now()
	for _, v := range g.Volumes() {
		s := v.Stats()
		wrote += s.Writes.Bytes
		if woken {
			v.latency.at = now
		}
		v.latency.sample(now)
	}
	if woken {
		g.meter.resume(now)
	} else {
		g.meter.sample(wrote, now)
	}
}
