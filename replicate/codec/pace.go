package codec

import "github.com/weirstor/weir/classify/engine"

// Pace names the current bottleneck of replication, which the model cannot know. It adjusts the effort of Balanced only.
type Pace uint8

const (
	PaceBalanced  Pace = iota // no bottleneck: the model decides
	PaceCPUBound              // the link waits for packaging
	PaceLinkBound             // packaging waits for the link
	PaceCatchUp               // like PaceCPUBound, and data is not searched for copies from other addresses of the old content

	// rushed replaces PaceCPUBound for a piece that consists mostly of large writes, and compresses even less. Large writes
	// make up a burst and end with it. Small writes may continue all day, so they keep most of their compression.
	rushed
)

func (p Pace) cpuBound() bool { return p == PaceCPUBound || p == PaceCatchUp }

// pacedMin is the minimum length in bytes of a column whose compression every pace affects.
const pacedMin = 64 << 10

// SetPace sets the pace of the following epochs. beside is the number of bytes in the same burst outside the epoch, so
// that each epoch gets the effort that the whole burst would get as a single epoch.
func (e *Encoder) SetPace(p Pace, beside int64) { e.pace, e.burstBytes = p, beside }

// SetSlowLink says whether the link is so slow that the strongest compressor keeps up with it. Balanced then uses that compressor.
func (e *Encoder) SetSlowLink(slow bool) { e.slowLink = slow }

// pace returns the pace for the open frame.
func (j *job) pace() Pace {
	if j.sensitivity != Balanced {
		return PaceBalanced
	}
	if j.enc.pace.cpuBound() && j.piece.bulk() {
		return rushed
	}
	return j.enc.pace
}

// squeeze adjusts the model's answer for a column of n bytes to the pace.
func (p Pace) squeeze(s engine.Squeeze, n int) engine.Squeeze {
	switch {
	case n < pacedMin && p == rushed: // bulk packs leave many short columns, for which the strongest level is slow to set up
		return min(s, engine.SqueezeNormal)
	case n < pacedMin || p == PaceBalanced:
		return s
	case p.cpuBound():
		return min(s, engine.SqueezeSplit)
	case p == rushed:
		return min(s, engine.SqueezeS2)
	}
	return max(s, engine.SqueezeNormal)
}

// search adjusts the model's answer for a chunk to the pace.
func (p Pace) search(s engine.Search) engine.Search {
	if p == PaceLinkBound {
		return max(s, engine.SearchIndex)
	}
	return s
}
