package trace

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/target/errkind"
)

// Read parses a trace. If the trace was cut off after a line, Read returns the lines up to there
// and leaves Complete false. It returns ErrCorrupt for more than MaxBytes.
func Read(r io.Reader) (*Trace, error) {
	t := &Trace{}
	limited := &io.LimitedReader{R: r, N: MaxBytes + 1}
	s := bufio.NewScanner(limited)
	s.Buffer(nil, maxLine)

	for n := 1; s.Scan(); n++ {
		if err := t.add(n, s.Bytes()); err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
	}

	switch {
	case s.Err() != nil:
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, s.Err())
	case limited.N == 0:
		return nil, fmt.Errorf("%w: more than %d bytes", ErrCorrupt, MaxBytes)
	}

	return t, nil
}

// add parses line number n and adds it to t.
func (t *Trace) add(n int, b []byte) error {
	var l line
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()

	if err := d.Decode(&l); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if (n == 1) != (l.Header != nil) {
		return fmt.Errorf("%w: the header is the first line, and no other", ErrCorrupt)
	}
	if t.Complete && l.End != nil { // other lines may follow the end line in a trace of release 0.1.0 or 0.2.0
		return fmt.Errorf("%w: a second end line", ErrCorrupt)
	}

	switch {
	case l.Header != nil:
		if *l.Header != (Header{Format, Version, engine.ModelVersion}) {
			return errkind.Version.Errorf("trace of a version that this build does not read: %+v, want %+v",
				*l.Header, Header{Format, Version, engine.ModelVersion})
		}
	case l.Run != nil:
		return addSample(&t.Runs, &engine.SearchQuestion, l.Run)
	case l.Column != nil:
		return addSample(&t.Columns, &engine.SqueezeQuestion, l.Column)
	case l.Epoch != nil:
		t.Epochs = append(t.Epochs, *l.Epoch)
	case l.End != nil:
		t.Dropped, t.Complete = l.End.Dropped, true
		return t.addAppendix(d)
	default:
		return fmt.Errorf("%w: an empty line", ErrCorrupt)
	}

	return nil
}

// addAppendix reads the rest of the end line.
func (t *Trace) addAppendix(d *json.Decoder) error {
	var a appendix
	if err := d.Decode(&a); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if c := a.FirstCopy; c != nil && (c.Data < 0 || c.Wire < 0) {
		return fmt.Errorf("%w: a first copy of %d bytes, %d on the link", ErrCorrupt, c.Data, c.Wire)
	}
	t.FirstCopy = a.FirstCopy
	return nil
}

func addSample(to *[]engine.Sample, q *engine.Question, l *runLine) error {
	if len(l.X) != len(q.Features) || len(l.Out) != len(q.Answers) {
		return fmt.Errorf("%w: %d features and %d answers of %s, want %d and %d", ErrCorrupt, len(l.X), len(l.Out), q.Name,
			len(q.Features), len(q.Answers))
	}

	s := engine.Sample{Features: l.X}
	for _, o := range l.Out {
		if o[0] < 0 || o[1] < 0 {
			return fmt.Errorf("%w: an answer that costs %d bytes and %d ns", ErrCorrupt, o[0], o[1])
		}
		s.Outcomes = append(s.Outcomes, engine.Outcome{Bytes: o[0], Work: o[1]})
	}

	*to = append(*to, s)
	return nil
}
