package trace

import (
	"errors"

	"github.com/weirstor/weir/classify/engine"
)

// Format and Version identify the file format in the Header.
const (
	Format  = "weir-trace"
	Version = 1
)

// MaxBytes bounds a trace file.
const MaxBytes = 64 << 20

// maxLine is the maximum length of a line in bytes.
const maxLine = 64 << 10

// ErrCorrupt is returned by Read for a file that is not a valid trace. A trace of another version
// yields errkind.Version instead.
var ErrCorrupt = errors.New("damaged trace")

// line is one line of the file; exactly one field is set.
type line struct {
	Header *Header    `json:"header,omitempty"`
	Run    *runLine   `json:"run,omitempty"`
	Column *runLine   `json:"column,omitempty"`
	Epoch  *Epoch     `json:"epoch,omitempty"`
	End    *endOfFile `json:"end,omitempty"`

	appendix appendix // only with End
}

// Header is the first line.
type Header struct {
	Format   string `json:"format"`
	Version  int    `json:"version"`
	Features int    `json:"features_version"` // version of the model file that has the same features and answers
}

// runLine records one decision: the value of each feature, and the bytes and CPU time of each
// answer.
type runLine struct {
	X   []float32  `json:"x"`
	Out [][2]int64 `json:"out"`
}

// Epoch records the size of an epoch as sent, and the size that sending whole blocks would have
// had.
type Epoch struct {
	Host    int64   `json:"host_bytes"`    // leaf blocks that hosts wrote
	Changed int64   `json:"changed_bytes"` // the subset of those blocks whose content changed
	Wire    int64   `json:"wire_bytes"`    // packs, as sent
	Fixed   []Fixed `json:"fixed"`
}

// Divided returns one of n equal parts of e.
func (e Epoch) Divided(n int64) Epoch {
	part := Epoch{Host: e.Host / n, Changed: e.Changed / n, Wire: e.Wire / n}
	for _, f := range e.Fixed {
		part.Fixed = append(part.Fixed, Fixed{BlockBytes: f.BlockBytes, Raw: f.Raw / n, Zstd: f.Zstd / n})
	}
	return part
}

// FirstCopy estimates the cost of sending the whole content of the volumes.
type FirstCopy struct {
	Data int64 `json:"data_bytes"` // without empty space
	Wire int64 `json:"wire_bytes"` // compressed
}

// appendix is a second object on the end line.
type appendix struct {
	FirstCopy *FirstCopy `json:"first_copy"`
}

// Fixed is the cost of sending an epoch as whole blocks of one size.
type Fixed struct {
	BlockBytes int   `json:"block_bytes"`
	Raw        int64 `json:"raw_bytes"`
	Zstd       int64 `json:"zstd_bytes"` // each block compressed by itself
}

// endOfFile is the last line of a trace that was not cut off.
type endOfFile struct {
	Dropped int64 `json:"dropped"` // lines dropped because of the size limit
}

// Trace is the content of a trace file.
type Trace struct {
	Runs, Columns []engine.Sample
	Epochs        []Epoch
	FirstCopy     *FirstCopy // nil if the trace does not have it
	Dropped       int64
	Complete      bool // the file has its end line
}
