package stages

import "time"

// linkSpan is how far back the link's rate looks, up to twice that; linkSpanMin is the least that tells anything.
const (
	linkSpan    = 5 * time.Second
	linkSpanMin = 2 * time.Second
)

// UnderWay is how far the epoch has come that is being shipped. On a slow link that is the only news for hours.
type UnderWay struct {
	HostBytes int64         // that hosts wrote in it; 0: there is none
	For       time.Duration // since it was begun
	Packaged  float64       // the fraction of it that packs were made of
	Made      int64         // bytes of these packs that the link has to carry
	Offered   int64         // bytes of them that it was given: the others wait for answers of the provider
	Carried   int64         // bytes that it has carried
	LinkRate  float64       // bytes per second, of late; 0: not known
}

// OnLink reports whether the link has yet to carry something that it was given.
func (u *UnderWay) OnLink() bool { return u.Carried < u.Offered }

// mark is what the link had carried in all at some time.
type mark struct {
	at      time.Time
	carried int64
}

// progress is what a Meter keeps of the epoch under way.
type progress struct {
	UnderWay
	link                func() int64 // nil: not known
	began, older, newer mark
}

func (p *progress) mark(now time.Time) mark {
	if p.link == nil {
		return mark{at: now}
	}
	return mark{now, p.link()}
}

// at brings p up to date.
func (p *progress) at(now time.Time) UnderWay {
	if p.began.at.IsZero() {
		return UnderWay{}
	}
	u, m := p.UnderWay, p.mark(now)
	if now.Sub(p.newer.at) >= linkSpan {
		p.older, p.newer = p.newer, m
	}
	u.For, u.Carried = now.Sub(p.began.at), m.carried-p.began.carried
	if d := now.Sub(p.older.at); d >= linkSpanMin {
		u.LinkRate = max(float64(m.carried-p.older.carried)/d.Seconds(), 0)
	}
	return u
}

// Begin notes that packaging of an epoch begins, or begins anew. link says how many bytes have arrived at the provider in all; it may be nil.
func (m *Meter) Begin(hostBytes int64, link func() int64) {
	p := progress{UnderWay: UnderWay{HostBytes: hostBytes}, link: link}
	p.began = p.mark(m.now())
	p.older, p.newer = p.began, p.began
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress = p
}

// Made notes one more pack, and the fraction of the epoch that is packaged with it.
func (m *Meter) Made(bytes int64, packaged float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Made += bytes
	m.mu.progress.Packaged = packaged
}

// Offered notes that a pack is given to the link.
func (m *Meter) Offered(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Offered += bytes
}

// Spared notes bytes of packs that did not have to travel: the provider had them.
func (m *Meter) Spared(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress.Made -= bytes
}
