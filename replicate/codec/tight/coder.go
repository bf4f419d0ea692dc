package tight

import (
	_ "embed"
	"errors"
	"fmt"
	"sync"
)

// Limits of the format.
const (
	Kinds           = 16       // number of kinds of runs
	BytesMax        = 4 << 10  // maximum uncompressed bytes in one stream
	trainingDataMax = 12 << 10 // maximum bytes of training data
	newStream       = 0xff     // marks the start of a stream in trainingData
)

// ErrCorrupt means that a stream is not valid Writer output.
var ErrCorrupt = errors.New("tight stream is damaged")

// trainingData is the model's training data: the runs of sample small frames, with a newStream byte before each frame. A run
// consists of its kind, a two-byte little-endian length, and its content.
//
//go:embed learned.bin
var trainingData []byte

// trainedModel returns the model after training on trainingData.
var trainedModel = sync.OnceValue(func() *model { return train(trainingData) })

func train(runs []byte) *model {
	m := &model{}
	m.start()
	for len(runs) >= 3 {
		if runs[0] == newStream {
			m.stream()
			runs = runs[1:]
			continue
		}
		kind, n := int(runs[0]), int(runs[1])|int(runs[2])<<8
		m.begin(kind)
		for _, b := range runs[3 : 3+n] {
			for i := 7; i >= 0; i-- {
				m.predict()
				m.learn(int(b >> i & 1))
			}
		}
		runs = runs[3+n:]
	}
	return m
}

// models pools models, which are about 500 KiB each.
var models = sync.Pool{New: func() any { return new(model) }}

func fresh() *model {
	m := models.Get().(*model)
	*m = *trainedModel()
	m.stream()
	return m
}

// Writer compresses runs of bytes. It is not safe for concurrent use.
type Writer struct {
	m      *model
	out    []byte
	lo, hi uint32 // current range of the arithmetic coder
	n      int
}

// NewWriter returns a Writer that appends to dst. The caller must call Finish.
func NewWriter(dst []byte) *Writer { return &Writer{m: fresh(), out: dst, hi: ^uint32(0)} }

// Write encodes a run of bytes. kind must be below Kinds. Write panics if all runs together exceed BytesMax bytes.
func (w *Writer) Write(kind int, run []byte) {
	if w.n += len(run); w.n > BytesMax {
		panic(fmt.Sprintf("tight: %d bytes, at most %d", w.n, BytesMax))
	}
	w.m.begin(kind)
	for _, b := range run {
		for i := 7; i >= 0; i-- {
			bit := int(b >> i & 1)
			w.lo, w.hi = narrow(w.lo, w.hi, w.m.predict(), bit)
			w.m.learn(bit)
			for (w.lo^w.hi)>>24 == 0 {
				w.out = append(w.out, byte(w.hi>>24))
				w.lo, w.hi = w.lo<<8, w.hi<<8|0xff
			}
		}
	}
}

// Len returns the length of the output so far, including the initial dst. Finish may add up to four bytes.
func (w *Writer) Len() int { return len(w.out) }

// Finish returns dst with the stream appended. The Writer must not be used afterwards.
func (w *Writer) Finish() []byte {
	for n := range 5 { // write the fewest bytes that, padded with zeroes by a Reader, lie in [lo, hi]
		step := uint64(1) << (32 - 8*n)
		if v := (uint64(w.lo) + step - 1) / step * step; v <= uint64(w.hi) {
			for i := range n {
				w.out = append(w.out, byte(v>>(24-8*i)))
			}
			break
		}
	}
	models.Put(w.m)
	w.m = nil
	return w.out
}

// narrow returns the part of [lo, hi] that encodes bit, where p is the probability of a 1.
func narrow(lo, hi, p uint32, bit int) (uint32, uint32) {
	mid := lo + uint32(uint64(hi-lo)*uint64(p)>>pointBits)
	if bit == 1 {
		return lo, mid
	}
	return mid + 1, hi
}

// Reader decodes the output of a Writer. It is not safe for concurrent use.
type Reader struct {
	m      *model
	in     []byte
	lo, hi uint32
	v      uint32 // the next four input bytes, padded with zeroes after the end
	n      int
}

// NewReader returns a Reader for the stream in. The caller must call Close.
func NewReader(in []byte) *Reader {
	r := &Reader{m: fresh(), in: in, hi: ^uint32(0)}
	for range 4 {
		r.shift()
	}
	return r
}

func (r *Reader) shift() {
	r.v <<= 8
	if len(r.in) > 0 {
		r.v |= uint32(r.in[0])
		r.in = r.in[1:]
	}
}

// Read fills run with the next run, which must be of the given kind. A damaged stream yields arbitrary bytes. Read
// returns ErrCorrupt if more than BytesMax bytes are requested in total.
func (r *Reader) Read(kind int, run []byte) error {
	if r.n += len(run); r.n > BytesMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrCorrupt, r.n, BytesMax)
	}
	r.m.begin(kind)
	for k := range run {
		for range 8 {
			bit := 0
			lo, hi := narrow(r.lo, r.hi, r.m.predict(), 1)
			if r.v <= hi {
				bit = 1
			} else {
				lo, hi = hi+1, r.hi
			}
			r.lo, r.hi = lo, hi
			r.m.learn(bit)
			run[k] = run[k]<<1 | byte(bit)
			for (r.lo^r.hi)>>24 == 0 {
				r.lo, r.hi = r.lo<<8, r.hi<<8|0xff
				r.shift()
			}
		}
	}
	return nil
}

// Close releases the Reader. It returns ErrCorrupt if part of the stream is unread.
func (r *Reader) Close() error {
	models.Put(r.m)
	r.m = nil
	if len(r.in) > 0 {
		return fmt.Errorf("%w: %d bytes are left", ErrCorrupt, len(r.in))
	}
	return nil
}
