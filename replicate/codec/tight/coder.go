package tight

import (
	_ "embed"
	"errors"
	"fmt"
	"sync"
)

// Limits of the format.
const (
	Kinds      = 16       // of bytes that are told apart
	BytesMax   = 4 << 10  // that one stream contains
	learnedMax = 12 << 10 // bytes that a model knows from the beginning
	newStream  = 0xff     // in learned: a stream begins
)

// ErrCorrupt says that a stream is none that a Writer wrote.
var ErrCorrupt = errors.New("tight stream is damaged")

// learned are runs of bytes that a new model has seen: kind, length (two bytes, the low one first), content. They are those of small
// frames, newStream before each.
//
//go:embed learned.bin
var learned []byte

// taught is a model that has seen what is in learned.
var taught = sync.OnceValue(func() *model { return teach(learned) })

func teach(runs []byte) *model {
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
				m.foretell()
				m.learn(int(b >> i & 1))
			}
		}
		runs = runs[3+n:]
	}
	return m
}

// models are some 500 KiB each.
var models = sync.Pool{New: func() any { return new(model) }}

func fresh() *model {
	m := models.Get().(*model)
	*m = *taught()
	m.stream()
	return m
}

// Writer codes runs of bytes. Not safe for concurrent use.
type Writer struct {
	m      *model
	out    []byte
	lo, hi uint32 // what the bytes after out may be
	n      int
}

// NewWriter returns a Writer that appends to dst. Finish must follow.
func NewWriter(dst []byte) *Writer { return &Writer{m: fresh(), out: dst, hi: ^uint32(0)} }

// Write codes a run of bytes of a kind below Kinds. All runs together must not have more than BytesMax bytes.
func (w *Writer) Write(kind int, run []byte) {
	if w.n += len(run); w.n > BytesMax {
		panic(fmt.Sprintf("tight: %d bytes, at most %d", w.n, BytesMax))
	}
	w.m.begin(kind)
	for _, b := range run {
		for i := 7; i >= 0; i-- {
			bit := int(b >> i & 1)
			w.lo, w.hi = narrow(w.lo, w.hi, w.m.foretell(), bit)
			w.m.learn(bit)
			for (w.lo^w.hi)>>24 == 0 {
				w.out = append(w.out, byte(w.hi>>24))
				w.lo, w.hi = w.lo<<8, w.hi<<8|0xff
			}
		}
	}
}

// Len is how many bytes there are so far, those before the stream included; up to four more may follow.
func (w *Writer) Len() int { return len(w.out) }

// Finish returns dst with the stream after it. The Writer must not be used any more.
func (w *Writer) Finish() []byte {
	for n := range 5 { // as few bytes as name a number from lo to hi; a Reader sees zeroes after them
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

// narrow is the part of [lo, hi] that stands for a bit.
func narrow(lo, hi, p uint32, bit int) (uint32, uint32) {
	mid := lo + uint32(uint64(hi-lo)*uint64(p)>>pointBits)
	if bit == 1 {
		return lo, mid
	}
	return mid + 1, hi
}

// Reader reads what a Writer wrote. Not safe for concurrent use.
type Reader struct {
	m      *model
	in     []byte
	lo, hi uint32
	v      uint32 // the next four bytes, zeroes after the last one
	n      int
}

// NewReader returns a Reader of the stream in. Close must follow.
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

// Read fills run with bytes of a kind. Where the stream is damaged they are anything; ErrCorrupt comes when it asks for more than
// BytesMax bytes in all.
func (r *Reader) Read(kind int, run []byte) error {
	if r.n += len(run); r.n > BytesMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrCorrupt, r.n, BytesMax)
	}
	r.m.begin(kind)
	for k := range run {
		for range 8 {
			bit := 0
			lo, hi := narrow(r.lo, r.hi, r.m.foretell(), 1)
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

// Close ends the use of the Reader. ErrCorrupt says that bytes of the stream are left.
func (r *Reader) Close() error {
	models.Put(r.m)
	r.m = nil
	if len(r.in) > 0 {
		return fmt.Errorf("%w: %d bytes are left", ErrCorrupt, len(r.in))
	}
	return nil
}
