package packtest

import (
	"fmt"

	"github.com/weirstor/weir/replicate/pack"
)

// Writer collects frames into one pack in memory. Not safe for concurrent use.
type Writer struct {
	buf  []byte
	kind pack.Kind
}

// NewWriter returns a Writer of an empty pack.
func NewWriter(kind pack.Kind) *Writer {
	w := &Writer{kind: kind}
	w.Reset()
	return w
}

// Reset discards all frames. A Pack that Finish returned earlier stays valid.
func (w *Writer) Reset() {
	w.buf = pack.AppendHeader(make([]byte, 0, 64<<10), w.kind)
}

// Len is the size that the pack would have now, in bytes.
func (w *Writer) Len() int { return len(w.buf) }

// Empty reports whether no frame was appended yet.
func (w *Writer) Empty() bool { return len(w.buf) == pack.HeaderBytes }

// Fits reports whether a frame with n bytes of payload can be appended.
func (w *Writer) Fits(n int) bool { return n >= 0 && n <= pack.MaxBytes-len(w.buf)-pack.FrameHeadBytes }

// Append adds a frame with a copy of payload, and returns its offset for ReadFrame. The caller
// defines the meaning of typ.
func (w *Writer) Append(typ uint8, payload []byte) (uint32, error) {
	if !w.Fits(len(payload)) {
		return 0, fmt.Errorf("%w: frame of %d bytes at %d of %d", pack.ErrFull, len(payload), len(w.buf), pack.MaxBytes)
	}
	at := len(w.buf)
	w.buf = pack.AppendFrame(w.buf, typ, payload)
	return uint32(at), nil
}

// Finish returns the pack and leaves the Writer empty.
func (w *Writer) Finish() pack.Pack {
	b := w.buf
	w.Reset()
	return pack.Pack{Ref: pack.Ref{ID: pack.Sum(b), Size: uint32(len(b))}, Bytes: b}
}
