package codec

import (
	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/classify/engine"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

// ratioPiece is the size in bytes of each of the two samples that sampleRatio compresses.
const ratioPiece = 4 << 10

// squeezeWork is the CPU time to compress one byte and decompress it for verification, in
// picoseconds on one core.
var squeezeWork = [engine.NumSqueeze]int64{
	engine.SqueezeNone:        200,
	engine.SqueezeS2:          1800,
	engine.SqueezeSplit:       3100,
	engine.SqueezeSplitBetter: 4500,
	engine.SqueezeLow:         5900,
	engine.SqueezeNormal:      8500,
	engine.SqueezeHigh:        14500,
	engine.SqueezeMost:        60000,
}

// squeezeStart is the fixed CPU time to compress a column, in nanoseconds.
var squeezeStart = [engine.NumSqueeze]int64{
	engine.SqueezeS2:          1000,
	engine.SqueezeSplit:       6000,
	engine.SqueezeSplitBetter: 8000,
	engine.SqueezeLow:         6000,
	engine.SqueezeNormal:      8000,
	engine.SqueezeHigh:        12000,
	engine.SqueezeMost:        40000,
}

// sampleRatio returns the S2 compression ratio of two samples of b, or 1 if they do not shrink.
func sampleRatio(b, scratch []byte) (ratio float32, kept []byte) {
	n, out := 0, 0
	for _, at := range []int{len(b) / 4, len(b) / 4 * 3} {
		piece := b[at:min(len(b), at+ratioPiece)]
		scratch = s2.Encode(scratch[:cap(scratch)], piece)
		n, out = n+len(piece), out+len(scratch)
	}
	if n == 0 {
		return 1, scratch
	}
	return min(1, float32(out)/float32(n)), scratch
}

// chooseCompression decides how the columns of the open frame are compressed.
func (j *job) chooseCompression() (e [numColumns]engine.Squeeze) {
	for i, col := range j.frame.cols {
		if i == colRaw || len(col) < minDeflate {
			continue
		}

		var x engine.Column
		x, j.scratch = columnFeatures(i, col, j.expected(len(col)), j.scratch)
		e[i] = j.enc.opt.Model.Squeeze(j.sensitivity, &x)

		if r := j.enc.opt.Recorder; r != nil || j.enc.opt.TryAll {
			out := j.tryCompressions(col)
			if r != nil {
				r.ColumnSample(&x, &out)
			}
			if j.enc.opt.TryAll {
				e[i] = engine.Squeeze(smallestAnswer(out[:]))
			}
		}

		e[i] = j.effort().squeeze(e[i], len(col), j.piece.bulk())
		j.deflated += int64(len(col))
	}

	return e
}

// expected estimates the total bytes that the epoch will compress, by extrapolating from the piece
// so far plus the next n bytes.
func (j *job) expected(n int) int64 {
	so := float64(j.deflated + int64(n))
	return int64(so * max(1, float64(j.written)/float64(max(j.doneBytes, 1))))
}

// tryCompressions compresses col with every method and returns the cost of each.
func (j *job) tryCompressions(col []byte) (out [engine.NumSqueeze]engine.Outcome) {
	n := int64(len(col))
	for e := range out {
		size := len(col)
		switch engine.Squeeze(e) {
		case engine.SqueezeNone:
		case engine.SqueezeS2:
			j.scratch = s2.Encode(j.scratch[:cap(j.scratch)], col)
			size = min(size, len(j.scratch))
		case engine.SqueezeSplit, engine.SqueezeSplitBetter:
			j.scratch = appendSplit(j.scratch[:0], col, engine.Squeeze(e) == engine.SqueezeSplitBetter)
			size = min(size, len(j.scratch))
		default:
			j.scratch = appendZstd(j.scratch[:0], col, engine.Squeeze(e))
			size = min(size, len(j.scratch)-4)
		}

		out[e] = engine.Outcome{Bytes: int64(size), Work: squeezeStart[e] + n*squeezeWork[e]/1000}
	}

	return out
}

// smallestAnswer returns the answer with the fewest bytes, breaking ties by CPU time.
func smallestAnswer(out []engine.Outcome) (answer int) {
	for i, o := range out {
		if o.Bytes < out[answer].Bytes || o.Bytes == out[answer].Bytes && o.Work < out[answer].Work {
			answer = i
		}
	}
	return answer
}
