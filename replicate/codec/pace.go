package codec

import "github.com/weirstor/weir/classify/engine"

// Pace says what limits replication, which the model can not know. It moves the effort of Balanced, and no other.
type Pace uint8

const (
	Even    Pace = iota // nothing does: the model decides
	Hurried             // the link waits for packaging
	Thrifty             // packaging waits for the link

	// rushed is Hurried for a piece of large writes. They are what a burst consists of, and end with it; small ones may go on all day, so
	// they keep most of their compression.
	rushed
)

// pacedMin is the length from which on a column follows the pace, bytes.
const pacedMin = 64 << 10

// SetPace sets that of the next epochs, and how many bytes their burst has beside each: a part of it gets the effort that all of it would get as one epoch.
func (e *Encoder) SetPace(p Pace, beside int64) { e.pace, e.beside = p, beside }

// pace is that of the open frame.
func (j *job) pace() Pace {
	if j.sensitivity != Balanced {
		return Even
	}
	if j.enc.pace == Hurried && j.piece.bulk() {
		return rushed
	}
	return j.enc.pace
}

// squeeze is what becomes of the model's answer for a column of n bytes.
func (p Pace) squeeze(s engine.Squeeze, n int) engine.Squeeze {
	switch {
	case n < pacedMin || p == Even:
		return s
	case p == Hurried:
		return min(s, engine.SqueezeSplit)
	case p == rushed:
		return min(s, engine.SqueezeS2)
	}
	return max(s, engine.SqueezeNormal)
}

// search is what becomes of the model's answer for a chunk.
func (p Pace) search(s engine.Search) engine.Search {
	if p == Thrifty {
		return max(s, engine.SearchIndex)
	}
	return s
}
