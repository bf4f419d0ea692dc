package codec

import "github.com/weirstor/weir/classify/engine"

// Pressure says how scarce processor time is, compared with time on the link. At 0 neither is
// scarce, and the model decides. As the pressure rises to MaxPressure, the Encoder gives up the
// work that saves the fewest bytes for its time first. Below 0 it does more than the model asks
// for.
type Pressure float64

// The points on the scale at which the work changes. Between limitSearches and MaxPressure, it
// changes continuously.
const (
	SlowLink Pressure = -2 // the strongest compressor keeps up with the link
	BusyLink Pressure = -1 // packaging waits for the link, so the whole index is searched

	dropBestCompressor   Pressure = 0.1
	dropBetterCompressor Pressure = 0.2
	limitSearches        Pressure = 0.3 // the searches must save more and more bytes for their work
	dropDeepSearches     Pressure = 0.9 // slices of archives and rebuilt programs are not searched for
	MaxPressure          Pressure = 1
)

// Effort describes the circumstances of an epoch, which the model cannot know. It adjusts the work
// of Balanced. The same epoch with the same Effort gives the same packs.
type Effort struct {
	Pressure Pressure

	// Steady means that writes like these may continue all day. They are then always searched, and
	// compressed at least as well as by zstd -3, however large the epoch is.
	Steady bool

	// AtLeastZstd means that the link may be the bottleneck. Long columns are then compressed at
	// least as well as by zstd -3, although the model chooses a faster compressor in a large epoch.
	AtLeastZstd bool

	// Bulk allows bulk packs, if WriteUpTo permits them.
	Bulk bool

	// BurstBytes is the size of the rest of the burst, so that each epoch gets the work that the
	// whole burst would get as one epoch.
	BurstBytes int64
}

// SetEffort sets the Effort of the following epochs.
func (e *Encoder) SetEffort(effort Effort) { e.effort = effort }

func (e Effort) linkBound() bool { return e.Pressure <= BusyLink }

// hurried reports whether only the time counts, as in a burst on a link that is faster than
// packaging.
func (e Effort) hurried() bool { return e.Pressure >= MaxPressure && !e.Steady }

// allowsDeepSearches reports whether slices of archives and rebuilt programs are worth their search.
// A link that justifies bulk packs carries the content sooner, even while it is the bottleneck.
func (e Effort) allowsDeepSearches() bool { return e.Pressure < dropDeepSearches && !e.Bulk }

// effort returns the Effort for the open frame.
func (j *job) effort() Effort {
	if j.sensitivity != Balanced {
		return Effort{}
	}
	return j.enc.effort
}

// hurriesBulk reports whether the piece consists mostly of the large writes of a hurried burst.
func (j *job) hurriesBulk() bool { return j.effort().hurried() && j.piece.bulk() }

// longColumn is the length in bytes from which a compressor below zstd -3 saves a noticeable time.
const longColumn = 64 << 10

// squeeze adjusts the model's answer for a column of n bytes. bulk means that most of its content
// came in large writes.
func (e Effort) squeeze(s engine.Squeeze, n int, bulk bool) engine.Squeeze {
	long := n >= longColumn
	bytesMatter := e.linkBound() || e.AtLeastZstd
	if e.Steady || (long && bytesMatter) {
		s = max(s, engine.SqueezeNormal)
	}

	switch {
	case e.hurried() && long && bulk:
		return min(s, engine.SqueezeS2)
	case e.hurried() && long:
		return min(s, engine.SqueezeSplit)
	case e.Pressure >= dropBetterCompressor:
		return min(s, engine.SqueezeNormal)
	case e.Pressure >= dropBestCompressor:
		return min(s, engine.SqueezeHigh)
	case e.Pressure <= SlowLink && s != engine.SqueezeNone:
		return engine.SqueezeMost
	}

	return s
}

// search adjusts the model's answer for a chunk.
func (e Effort) search(s engine.Search) engine.Search {
	if e.Steady || e.linkBound() {
		return max(s, engine.SearchIndex)
	}
	return s
}

// scale returns a parameter of a search that changes evenly from relaxed at limitSearches to strict
// at MaxPressure.
func (e Effort) scale(relaxed, strict int) int {
	share := max(0, e.Pressure-limitSearches) / (MaxPressure - limitSearches)
	return relaxed + int(share*Pressure(strict-relaxed))
}
