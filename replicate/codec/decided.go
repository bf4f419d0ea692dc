package codec

import (
	"sync"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
)

// Decision says how a chunk was packaged, and why.
type Decision struct {
	Volume   ident.VolumeID
	Off, Len int64
	Class    classify.Class
	Search   engine.Search // where the encoder looked for copies
	Why      []string      // the path through the model's tree
	Encoding Encoding      // the source of most of its changed bytes
	From     Shares
	Out      int64 // pack bytes: its part of the frame's compressed columns
}

// Shares breaks the bytes of a chunk down by the source that was finally chosen for them.
type Shares struct {
	Same, Zero, Copy, Repeat, Stream, Literal int64
}

// keptDecisions is the number of decisions that an Encoder remembers, at about 150 bytes each.
const keptDecisions = 4096

// decisions is a ring buffer of the most recent decisions. It is safe for concurrent use.
type decisions struct {
	mu   sync.Mutex
	ring []pendingDecision
	next int
}

// pendingDecision is the compact form of a Decision. It stores the features instead of the
// explanation.
type pendingDecision struct {
	volume      ident.VolumeID
	off         int64
	n           int32
	class       classify.Class
	search      engine.Search
	encoding    Encoding
	sensitivity Sensitivity
	from        Shares
	run         engine.Run
	got         [numColumns]int32 // bytes in the columns before compression
	out         int64
	changed     int64
}

// decided records the decision for a chunk of the open frame that touches the given blocks.
func (j *job) decided(v ident.VolumeID, off int64, n int, blocks []block, e Encoding, matches []match, got [numColumns]int) {
	d := pendingDecision{
		volume:      v,
		off:         off,
		n:           int32(n),
		class:       blocks[0].class,
		search:      j.answer,
		encoding:    e,
		sensitivity: j.sensitivity,
		run:         j.traits,
	}

	for i := range blocks {
		d.changed += int64(blocks[i].changed)
	}

	d.from.Literal = int64(n)
	for i := range matches {
		m := &matches[i]
		d.from.Literal -= int64(m.n)
		*d.from.of(m) += int64(m.n)
	}

	for i, b := range got {
		d.got[i] = int32(b)
	}

	j.decisions = append(j.decisions, d)
}

// of returns the counter for the source of match m.
func (s *Shares) of(m *match) *int64 {
	switch {
	case m.op == opInner && m.inner.kind == innerApproximate:
		return &s.Copy
	case m.op == opInner:
		return &s.Stream
	case m.op == opZero:
		return &s.Zero
	case m.op == opSelf:
		return &s.Same
	case m.from.volume == resultsVolume:
		return &s.Repeat
	}

	return &s.Copy
}

// priceDecisions apportions the compressed size of the open frame among its chunks. size[i] is the
// compressed size of column i.
func (j *job) priceDecisions(size [numColumns]int) {
	plain := j.frame.sizes()
	for i := range j.decisions {
		d := &j.decisions[i]
		out := 0.0
		for col, got := range d.got {
			if all := plain[col]; all > 0 {
				out += float64(got) / float64(all) * float64(size[col])
			}
		}
		d.out = int64(out + 0.5)
		j.update.spending = append(j.update.spending, spending{spentKey{d.volume, d.off, int64(d.n), d.class}, spentSum{d.changed, d.out}})
	}

	j.priced, j.decisions = append(j.priced, j.decisions...), j.decisions[:0]
}

// keep adds list to the ring, overwriting the oldest entries.
func (k *decisions) keep(list []pendingDecision) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range list {
		d := &list[i]
		if len(k.ring) < keptDecisions {
			k.ring = append(k.ring, *d)
			continue
		}
		k.ring[k.next] = *d
		k.next = (k.next + 1) % keptDecisions
	}
}

// Decisions returns up to limit recent decisions for chunks of volume v in [off, off+n), newest
// first. Only the last 4096 chunks of the group are remembered. It is safe for concurrent use,
// including with Encode.
func (e *Encoder) Decisions(v ident.VolumeID, off, n int64, limit int) (out []Decision) {
	k := &e.decisions
	k.mu.Lock()
	defer k.mu.Unlock()

	for i := range k.ring {
		d := &k.ring[(k.next+len(k.ring)-1-i)%len(k.ring)]
		if d.volume != v || d.off >= off+n || d.off+int64(d.n) <= off {
			continue
		}
		if len(out) == limit {
			break
		}

		out = append(out, Decision{
			Volume:   v,
			Off:      d.off,
			Len:      int64(d.n),
			Class:    d.class,
			Search:   d.search,
			Why:      e.opt.Model.ExplainSearch(d.sensitivity, &d.run),
			Encoding: d.encoding,
			From:     d.from,
			Out:      d.out,
		})
	}

	return out
}
