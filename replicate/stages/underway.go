package stages

import "time"

// The link rate is averaged over one to two times linkSpan. No rate is reported for less than
// linkSpanMin.
const (
	linkSpan    = 5 * time.Second
	linkSpanMin = 2 * time.Second
)

// Progress is the progress of the epoch that is being shipped, or of both if two overlap. On a slow
// link it can be the only sign of progress for hours.
type Progress struct {
	HostBytes int64         // bytes that hosts wrote in the epoch; 0: no epoch is in progress
	Expected  int64         // pack bytes that the tags of those writes predict
	For       time.Duration // time since packaging began
	Packaged  float64       // fraction of the epoch that has been packaged
	Made      int64         // pack bytes so far that must be sent
	Offered   int64         // bytes of Made handed to the link; the rest wait for replies from the provider
	Carried   int64         // bytes that have reached the provider
	LinkRate  float64       // recent rate in bytes per second; 0: unknown
}

// OnLink reports whether some offered bytes have not reached the provider yet.
func (u *Progress) OnLink() bool { return u.Carried < u.Offered }

// plus returns the progress of two epochs together.
func (u Progress) plus(o Progress) Progress {
	if hostBytes := float64(u.HostBytes + o.HostBytes); hostBytes > 0 {
		u.Packaged = (u.Packaged*float64(u.HostBytes) + o.Packaged*float64(o.HostBytes)) / hostBytes
	}
	u.HostBytes += o.HostBytes
	u.Expected += o.Expected
	u.Made += o.Made
	u.Offered += o.Offered
	return u
}

// mark is a sample of the total bytes that the link has carried.
type mark struct {
	at      time.Time
	carried int64
}

// progress is a Meter's state for the epoch in progress.
type progress struct {
	Progress
	link                func() int64 // returns the total bytes carried; nil: unknown
	began, older, newer mark

	earlier  Progress // of the previous epoch, until it is committed; began belongs to that epoch
	overlaps bool     // the next Begin keeps this epoch as the earlier one
	ownBegan time.Time
}

func (p *progress) mark(now time.Time) mark {
	if p.link == nil {
		return mark{at: now}
	}
	return mark{now, p.link()}
}

// at returns the progress at time now, and updates the rate samples.
func (p *progress) at(now time.Time) Progress {
	if p.began.at.IsZero() {
		return Progress{}
	}

	u, m := p.Progress.plus(p.earlier), p.mark(now)
	if now.Sub(p.newer.at) >= linkSpan {
		p.older, p.newer = p.newer, m
	}

	u.For, u.Carried = now.Sub(p.began.at), m.carried-p.began.carried
	if d := now.Sub(p.older.at); d >= linkSpanMin {
		u.LinkRate = max(float64(m.carried-p.older.carried)/d.Seconds(), 0)
	}
	return u
}

// Begin records that packaging of an epoch starts or restarts. link returns the total bytes that
// have reached the provider, and may be nil.
func (m *Meter) Begin(hostBytes, expected int64, link func() int64) {
	p := progress{Progress: Progress{HostBytes: hostBytes, Expected: expected}, link: link}
	p.began = p.mark(m.now())
	p.older, p.newer = p.began, p.began
	p.ownBegan = p.began.at

	m.mu.Lock()
	defer m.mu.Unlock()
	if before := &m.mu.progress; before.overlaps {
		p.earlier = before.Progress
		p.began = before.began
		p.older, p.newer = before.older, before.newer
	}
	m.mu.progress = p
}

// Overlap records that the current epoch stays in flight after the next Begin, until EndEarlier.
func (m *Meter) Overlap() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.overlaps = true
}

// dropEarlier forgets the earlier epoch, and the bytes that the link has carried for it.
func (p *progress) dropEarlier(now time.Time) {
	// The link also carries other calls, whose bytes must not add up over many epochs.
	carried := p.mark(now).carried
	own := min(max(carried-p.began.carried-p.earlier.Made, 0), p.Offered)

	p.began = mark{p.ownBegan, carried - own}
	p.earlier = Progress{}
}

// PackFinished records a finished pack, and the fraction of the epoch that is now packaged.
func (m *Meter) PackFinished(bytes int64, packaged float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Made += bytes
	m.mu.progress.Packaged = packaged
}

// PackQueued records that a pack is handed to the link.
func (m *Meter) PackQueued(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Offered += bytes
}

// PackSkipped records pack bytes that did not have to be sent, because the provider already had
// them.
func (m *Meter) PackSkipped(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Made -= bytes
}
