package classify

import (
	"bytes"
	"iter"
	"sync/atomic"

	"github.com/weirstor/weir/classify/engine"
)

// A write is long if it has at least longBytes, or if it is sequential and has more than
// streamBytes.
const (
	longBytes   = 64 << 10
	streamBytes = 16 << 10
)

const zeroStep = 4096 // bytes that isZero compares at a time

var zeroes [zeroStep]byte

// Tagger tags the writes of one volume. Its methods are safe for concurrent use.
type Tagger struct {
	known atomic.Pointer[Map]
	next  atomic.Int64 // where a sequential write would begin

	model       atomic.Pointer[engine.Model]
	sensitivity atomic.Uint32
	history     atomic.Pointer[history] // nil before the first call of Learn
}

// NewTagger returns a Tagger that uses the embedded model, and has no Map yet.
func NewTagger() *Tagger {
	t := &Tagger{}
	t.next.Store(-1)
	t.SetModel(engine.Shipped(), engine.Balanced)
	return t
}

// SetModel selects the trees that later calls of Tag use.
func (t *Tagger) SetModel(m *engine.Model, s engine.Sensitivity) {
	t.model.Store(m)
	t.sensitivity.Store(uint32(s))
}

// Learn calibrates later tags with the outcomes of one epoch. Of concurrent calls, only one may
// have an effect.
func (t *Tagger) Learn(epoch iter.Seq[Outcome]) { t.history.Store(t.history.Load().with(epoch)) }

// SetMap sets the Map that later calls of Tag use. m may be nil.
func (t *Tagger) SetMap(m *Map) { t.known.Store(m) }

// Known returns the Map that Tag currently uses, or nil if there is none.
func (t *Tagger) Known() *Map { return t.known.Load() }

// Tag classifies a write of p at byte offset off. It keeps no reference to p and does not allocate.
func (t *Tagger) Tag(p []byte, off int64) Tag {
	return t.Retag(t.TagZero(off, int64(len(p))), p, off)
}

// Retag is Tag for a write whose region and sequential flag are those of logged. It completes a tag
// from the write log.
func (t *Tagger) Retag(logged Tag, p []byte, off int64) Tag {
	tag := MakeTag(ZeroBlock, logged.Region(), logged.Sequential())
	if isZero(p) {
		return tag
	}
	if len(p) <= streamBytes || len(p) < longBytes && !tag.Sequential() {
		tag |= tagShort
	}

	m, sensitivity := t.model.Load(), engine.Sensitivity(t.sensitivity.Load())
	x := describe(p, tag.Region())
	s, same := t.history.Load().recall(&x, off, int64(len(p)))
	if same.written > 0 {
		tag |= sizeBits(same.sent / same.written)
	} else {
		tag |= sizeBits(m.Size(sensitivity, &x))
	}

	class := Class(m.Class(sensitivity, &x))
	if class == ZeroBlock { // clients of weir:class may skip such a range, so this class is never a guess
		class = SmallData
	}
	return tag | Tag(class) | Tag(s)<<tagShapeShift
}

// Features returns the features from which Tag would classify a write, for training. p must not be
// empty.
func (t *Tagger) Features(p []byte, off int64) engine.Write {
	region, _ := t.known.Load().RegionAt(off)
	x := describe(p, region)
	t.history.Load().recall(&x, off, int64(len(p)))
	return x
}

// TagZero is Tag for a write of n zeroes or a discard of n bytes.
func (t *Tagger) TagZero(off, n int64) Tag {
	sequential := t.next.Load() == off
	t.next.Store(off + n)
	region, _ := t.known.Load().RegionAt(off)
	return MakeTag(ZeroBlock, region, sequential)
}

// isZero reports whether p contains only zeroes. It stops at the first step that has a non-zero
// byte.
func isZero(p []byte) bool {
	for len(p) > zeroStep {
		if !bytes.Equal(p[:zeroStep], zeroes[:]) {
			return false
		}
		p = p[zeroStep:]
	}
	return bytes.Equal(p, zeroes[:len(p)])
}
