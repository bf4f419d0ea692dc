package codec

import (
	"math"

	"github.com/weirstor/weir/classify/engine"
)

// Parameters for computing the features of a run.
const (
	samplePieces    = 4        // maximum number of samples, evenly spaced
	samplePiece     = 512      // bytes per entropy sample
	sampleKnown     = 8 << 10  // a shorter run is not sampled against the index
	sampleAnchors   = 2        // anchors looked up per sample
	sampleHeads     = 16       // leaf blocks checked for a zlib header
	averageWeight   = 1.0 / 16 // weight of the latest run in the moving averages
	explorationRate = 1.0 / 64 // rate at which the average of an unused search rises, so that it is tried again
)

// hitRates holds moving averages, for one volume and pass, of the fraction of bytes that each kind
// of search matched.
type hitRates struct {
	indexed, near, inner float32
}

// features computes the model's features for the chunk [a, b) of w, which touches the blocks [from,
// to). With noReads, the chunk is not sampled against the index.
func (j *job) features(i, pass int, w *window, from, to, a, b int, noReads bool) (x engine.Run) {
	fresh, repeated, changed := 0, 0, 0
	for k := from; k < to; k++ {
		p := &j.blocks[k]
		changed += p.changed
		if p.before == 0 {
			fresh++
		}
		if _, ok := j.matcher.repeats.find(p.after); ok {
			repeated++
		}
	}

	region, _ := j.changes[i].Map.RegionAt(w.off + int64(a))
	blocks, h := float32(to-from), &j.hitRatesOf(j.changes[i].Volume)[pass]
	x[engine.RunClass] = float32(j.blocks[from].class)
	x[engine.RunRegion] = float32(region)
	x[engine.RunLength] = coarse(log2(b-a), 2)
	x[engine.RunChanged] = coarse(float32(changed)/float32(b-a), 16)
	x[engine.RunFresh] = coarse(float32(fresh)/blocks, 8)
	x[engine.RunRepeated] = coarse(float32(repeated)/blocks, 8)
	x[engine.RunEntropy] = coarse(sampleEntropy(w.new[a:b]), 8)

	if x[engine.RunKnown] = -1; !noReads {
		x[engine.RunKnown] = j.matcher.known(w, a, b)
	}

	x[engine.RunStreams] = streamHeads(w.new[a:b], a)
	x[engine.RunIndexed], x[engine.RunNear], x[engine.RunInner] = coarse(h.indexed, 16), coarse(h.near, 16), coarse(h.inner, 16)
	x[engine.RunEpoch] = coarse(log2(int(j.written)), 2)
	return x
}

// update updates the moving averages with the matches that a search at the given level found in n
// bytes.
func (h *hitRates) update(level engine.Search, n int, matches []match) {
	var indexed, near, inner int
	for i := range matches {
		switch m := &matches[i]; {
		case m.op == opInner:
			inner += m.n
		case m.op == opNear && m.fresh:
			indexed += m.n
		case m.op == opNear:
			near += m.n
		}
	}

	note := func(v *float32, got int, tried bool) {
		if tried {
			*v += (float32(got)/float32(n) - *v) * averageWeight
		} else {
			*v += (1 - *v) * explorationRate
		}
	}

	note(&h.near, near, level >= engine.SearchNear)
	note(&h.indexed, indexed, level >= engine.SearchIndex)
	note(&h.inner, inner, level >= engine.SearchInner)
}

// coarse rounds x to a multiple of 1/n, so that the model does not overfit its training data.
func coarse(x, n float32) float32 { return float32(math.Round(float64(x*n))) / n }

func log2(n int) float32 { return float32(math.Log2(float64(max(n, 1)))) }

// sampleEntropy returns the order-0 entropy of a few samples of b in bits per byte, or -1 if b is
// too short.
func sampleEntropy(b []byte) float32 {
	if len(b) < probeMin {
		return -1
	}

	var count [256]uint16
	n := 0
	step := max(len(b)/samplePieces, samplePiece)
	for at := 0; at < len(b); at += step {
		piece := b[at:min(len(b), at+samplePiece)]
		for _, c := range piece {
			count[c]++
		}
		n += len(piece)
	}

	return float32(min(8, entropy(&count, n)+255/(2*float64(n)*math.Ln2)))
}

// entropy returns the entropy, in bits per byte, of a histogram of n bytes. n must be at most
// probeStep.
func entropy(count *[256]uint16, n int) float64 {
	var sum float32
	for _, c := range count {
		sum += xlog2[c]
	}
	return math.Log2(float64(n)) - float64(sum)/float64(n)
}

// streamHeads returns the fraction of sampled leaf blocks of b that begin with a zlib header. It
// checks only block starts, because files begin there. a is the offset of b in its window.
func streamHeads(b []byte, a int) float32 {
	at := int(blockCeil(int64(a))) - a
	step := max(1, (len(b)-at)/blockSize/sampleHeads) * blockSize
	n, heads := 0, 0
	for ; at+1 < len(b); at += step {
		n++
		if isZlibHead(b, at) {
			heads++
		}
	}

	if n == 0 {
		return 0
	}
	return float32(heads) / float32(n)
}

// known returns the fraction of a few sampled anchors in the chunk [a, b) of w that the index has a
// match for. It returns -1 if the chunk is short or there is no index.
func (m *matcher) known(w *window, a, b int) float32 {
	if m.index == nil || b-a < sampleKnown {
		return -1
	}

	asked, found := 0, 0
	piece := 2 * m.index.sub
	m.anchors.start(a, 0)

	for at, step := a, max((b-a)/samplePieces, piece); at+piece <= b; at += step {
		m.anchors.search(w.new[at:at+piece], at, m.index.sub)
		for _, x := range m.anchors.list[:min(len(m.anchors.list), sampleAnchors)] {
			asked++
			if m.lookup(m.index, w, x, a, b).n > 0 {
				found++
			}
		}
	}

	if asked == 0 {
		return 0
	}
	return float32(found) / float32(asked)
}

// columnFeatures computes the model's features for column col with content b. all estimates the
// total bytes that the epoch will compress.
func columnFeatures(col int, b []byte, all int64, scratch []byte) (x engine.Column, kept []byte) {
	x[engine.ColumnKind] = float32(col)
	x[engine.ColumnLength] = coarse(log2(len(b)), 2)
	x[engine.ColumnDone] = coarse(log2(int(all)), 2)
	x[engine.ColumnEntropy] = coarse(sampleEntropy(b), 8)
	ratio, scratch := sampleRatio(b, scratch)
	x[engine.ColumnRatio] = coarse(ratio, 16)
	return x, scratch
}
