package intercept

import (
	"sync"
	"time"
)

// rateMeter measures the rate at which hosts write and the rate at which their writes are committed.
type rateMeter struct {
	sync.Mutex
	wrote      uint64 // bytes at the last sample
	at         time.Time
	quiet      int       // consecutive samples without a write
	writeRate  float64   // recent average in bytes per second
	committed  time.Time // time of the last commit
	commitRate float64   // recent average in bytes per second; 0 before the first commit
}

const (
	meterEvery = time.Second
	meterFresh = 0.3 // weight of the newest value
	meterQuiet = 6   // idle samples that end a burst; longer than a file system journal's commit interval
)

// blend updates a moving average. The first value is used unchanged.
func blend(old, fresh float64) float64 {
	if old == 0 {
		return fresh
	}
	return (1-meterFresh)*old + meterFresh*fresh
}

// sample records the total number of bytes that hosts have written so far.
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

// commit records the commit of an epoch that was handed out at taken and holds the given number of host bytes.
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

// sampleMeter samples the write rate and the latencies. Only the sealer calls it. woken is true after an idle period, which is
// then left out of the measurement.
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
