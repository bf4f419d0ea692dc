package tight

import (
	_ "embed"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/replicate/codec/arith"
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

// trainingData is the model's training data: the runs of sample small frames, with a newStream byte
// before each frame. A run consists of its kind, a two-byte little-endian length, and its content.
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
	m   *model
	out arith.Encoder
	n   int
}

// NewWriter returns a Writer that appends to dst. The caller must call Finish.
func NewWriter(dst []byte) *Writer { return &Writer{m: fresh(), out: arith.NewEncoder(dst)} }

// Write encodes a run of bytes. kind must be below Kinds. Write panics if all runs together exceed
// BytesMax bytes.
func (w *Writer) Write(kind int, run []byte) {
	if w.n += len(run); w.n > BytesMax {
		panic(fmt.Sprintf("tight: %d bytes, at most %d", w.n, BytesMax))
	}
	w.m.begin(kind)
	for _, b := range run {
		for i := 7; i >= 0; i-- {
			bit := int(b >> i & 1)
			w.out.Encode(bit, w.m.predict())
			w.m.learn(bit)
		}
	}
}

// Len returns the length of the output so far, including the initial dst. Finish may add up to four
// bytes.
func (w *Writer) Len() int { return w.out.Len() }

// Finish returns dst with the stream appended. The Writer must not be used afterwards.
func (w *Writer) Finish() []byte {
	models.Put(w.m)
	w.m = nil
	return w.out.Finish()
}

// Reader decodes the output of a Writer. It is not safe for concurrent use.
type Reader struct {
	m  *model
	in arith.Decoder
	n  int
}

// NewReader returns a Reader for the stream in. The caller must call Close.
func NewReader(in []byte) *Reader { return &Reader{m: fresh(), in: arith.NewDecoder(in)} }

// Read fills run with the next run, which must be of the given kind. A damaged stream yields
// arbitrary bytes. Read returns ErrCorrupt if more than BytesMax bytes are requested in total.
func (r *Reader) Read(kind int, run []byte) error {
	if r.n += len(run); r.n > BytesMax {
		return fmt.Errorf("%w: %d bytes, at most %d", ErrCorrupt, r.n, BytesMax)
	}

	r.m.begin(kind)
	for k := range run {
		for range 8 {
			bit := r.in.Decode(r.m.predict())
			r.m.learn(bit)
			run[k] = run[k]<<1 | byte(bit)
		}
	}

	return nil
}

// Close releases the Reader. It returns ErrCorrupt if part of the stream is unread.
func (r *Reader) Close() error {
	models.Put(r.m)
	r.m = nil
	if n := r.in.Left(); n > 0 {
		return fmt.Errorf("%w: %d bytes are left", ErrCorrupt, n)
	}
	return nil
}
