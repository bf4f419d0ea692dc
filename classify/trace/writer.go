package trace

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/weirstor/weir/classify/engine"
)

// reserve sets aside 1/reserve of the size limit for epoch lines and the end line. Decisions cannot
// use that space.
const reserve = 16

// endBytes is the space reserved for the end line.
const endBytes = 128

// Writer writes a trace, dropping lines that would exceed its size limit. It is safe for concurrent
// use.
type Writer struct {
	mu      sync.Mutex
	out     io.Writer
	left    int64
	kept    int64 // the part of left that decisions must not use
	dropped int64
	counts  Counts
	closed  bool
	err     error

	firstCopy *FirstCopy
}

// Counts holds the number of lines that a Writer has written and dropped, and the bytes written.
type Counts struct {
	Runs, Columns, Epochs, Dropped, Bytes int64
}

var _ engine.Recorder = (*Writer)(nil)

// NewWriter starts a trace on out. The trace has at most limit bytes, or MaxBytes if limit is 0.
func NewWriter(out io.Writer, limit int64) *Writer {
	if limit <= 0 || limit > MaxBytes {
		limit = MaxBytes
	}
	w := &Writer{out: out, left: limit, kept: limit / reserve}
	w.write(line{Header: &Header{Format: Format, Version: Version, Features: engine.ModelVersion}}, 0)
	return w
}

// write appends a line if at least kept bytes of the limit remain afterwards, and reports whether
// it did.
func (w *Writer) write(l line, kept int64) bool {
	if w.closed || w.err != nil {
		return false
	}

	b, err := l.marshal()
	if err != nil {
		w.err = err
		return false
	}

	if int64(len(b)+1) > w.left-kept {
		w.dropped++
		return false
	}

	n, err := w.out.Write(append(b, '\n'))
	w.left -= int64(n)
	w.counts.Bytes += int64(n)
	w.err = err
	return err == nil
}

func (l line) marshal() ([]byte, error) {
	b, err := json.Marshal(l)
	if err != nil || l.appendix.FirstCopy == nil {
		return b, err
	}
	more, err := json.Marshal(l.appendix)
	return append(b, more...), err
}

// SetFirstCopy adds c to the end line.
func (w *Writer) SetFirstCopy(c FirstCopy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.firstCopy = &c
}

// RunSample implements engine.Recorder.
func (w *Writer) RunSample(x *engine.Run, out *[engine.NumSearch]engine.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.write(line{Run: toLine(x[:], out[:])}, w.kept) {
		w.counts.Runs++
	}
}

// ColumnSample implements engine.Recorder.
func (w *Writer) ColumnSample(x *engine.Column, out *[engine.NumSqueeze]engine.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.write(line{Column: toLine(x[:], out[:])}, w.kept) {
		w.counts.Columns++
	}
}

func toLine(x []float32, out []engine.Outcome) *runLine {
	l := &runLine{X: x}
	for _, o := range out {
		l.Out = append(l.Out, [2]int64{o.Bytes, o.Work})
	}
	return l
}

// Epoch records the cost of an epoch.
func (w *Writer) Epoch(e Epoch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.write(line{Epoch: &e}, endBytes) {
		w.counts.Epochs++
	}
}

// Counts returns the totals so far.
func (w *Writer) Counts() Counts {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.counts
	c.Dropped = w.dropped
	return c
}

// Close writes the end line. Later records, which come from an epoch that is still being packaged,
// are ignored. Close does not close the underlying io.Writer.
func (w *Writer) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.write(line{End: &endOfFile{Dropped: w.dropped}, appendix: appendix{w.firstCopy}}, 0)
	w.closed = true
	if w.err != nil {
		return fmt.Errorf("trace: %w", w.err)
	}
	return nil
}
