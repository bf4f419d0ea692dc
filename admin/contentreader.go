package admin

import (
	"context"
	"io"
	"time"
)

const (
	// stepsAheadMax reads of contentStep hide the round trips to the provider.
	stepsAheadMax = 8

	// A read that takes longer than slowStep is waiting behind the other reads, so more of them would
	// only bring its timeout closer.
	slowStep = 3 * time.Second
)

// contentReader reads a range in order, in steps of contentStep.
type contentReader struct {
	ctx      context.Context
	from     FileContent
	off, end int64 // the part for which no read has begun

	ahead, aheadMax int           // the number of concurrent reads, and its limit
	pending         []*stepResult // in order of their offsets
	buffer, left    []byte        // the current step, and its unread part
}

type stepResult struct {
	data []byte
	err  error
	took time.Duration
	done chan struct{}
}

// NewContentReader returns a stream of the n bytes at off. It reads ahead in a volume, which must
// allow concurrent reads, but not in a file. Close waits for the reads in progress.
func NewContentReader(ctx context.Context, from FileContent, off, n int64) io.ReadCloser {
	r := &contentReader{ctx: ctx, from: from, off: off, end: off + n, ahead: 1, aheadMax: 1}
	if _, isVolume := from.(Content); isVolume {
		r.aheadMax = stepsAheadMax
	}
	return r
}

func (r *contentReader) Read(p []byte) (int, error) {
	if len(r.left) == 0 {
		if err := r.nextStep(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

func (r *contentReader) nextStep() error {
	if err := r.ctx.Err(); err != nil {
		return err
	}

	// The last step waits for all others, because its end tells the Content that the reader has
	// finished.
	for r.off < r.end && len(r.pending) < r.ahead {
		if r.end-r.off <= contentStep && len(r.pending) > 0 {
			break
		}
		r.beginStep()
	}
	if len(r.pending) == 0 {
		return io.EOF
	}

	step := r.pending[0]
	<-step.done
	if step.err != nil {
		return step.err
	}

	r.pending = r.pending[1:]
	r.buffer, r.left = step.data, step.data
	if step.took < slowStep {
		r.ahead = min(r.ahead+1, r.aheadMax)
	} else {
		r.ahead = max(r.ahead-1, 1)
	}
	return nil
}

func (r *contentReader) beginStep() {
	off, n := r.off, min(r.end-r.off, contentStep)
	if r.buffer == nil {
		r.buffer = make([]byte, n)
	}

	step := &stepResult{data: r.buffer[:n], done: make(chan struct{})}
	r.buffer = nil
	r.off += n
	r.pending = append(r.pending, step)

	go func() {
		defer close(step.done)
		began := time.Now()
		step.err = r.from.ReadAt(step.data, off)
		step.took = time.Since(began)
	}()
}

func (r *contentReader) Close() error {
	for _, step := range r.pending {
		<-step.done
	}
	return nil
}
