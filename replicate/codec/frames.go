package codec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// The way of a frame into its pack. Searching is one thread's work, since each frame may copy from those before it. Compressing, the
// larger part for new content, depends on nothing but the frame: workers do that side by side, and the packs are the same whatever
// their number.

// workerMin is how much a frame has to compress for a worker to be worth it, bytes.
const workerMin = 64 << 10

// closedFrame is a frame whose tokens are written and checked.
type closedFrame struct {
	frameContent
	how  [numColumns]engine.Squeeze
	bill bill
	lent []lentRun
	part float64 // of the epoch that is packaged with this frame

	done  chan struct{} // closed when a worker has set what follows; nil: there is no worker
	bytes []byte        // as a pack has it
	size  [numColumns]int
	err   error

	own     columns // for cols, while the writer goes on
	scratch []byte
	check   frameReader
}

var closedFrames = newKept(func() *closedFrame { return &closedFrame{} })

// closeFrame checks the open frame, and has it compressed and added to a pack, at the latest by finishFrames.
func (j *job) closeFrame() error {
	if j.frame.empty() {
		return nil
	}
	j.frame.closeSegment()
	j.verify.known = j.frame.known
	if err := j.verify.plainFrame(context.Background(), &j.frame.frameContent); err != nil {
		return fmt.Errorf("what was encoded does not decode to what was read: %w", err)
	}
	f, deflated := closedFrames.get(), j.deflated
	f.frameContent, f.how, f.bill, f.done, f.part = j.frame.frameContent, j.squeezes(), j.takeBill(), nil, 1
	f.lent, j.lent.frame, j.lent.bytes = j.lent.frame, nil, 0
	if !j.finished {
		f.part = min(1, float64(j.gone)/float64(max(j.written, 1)))
	}
	if opt := &j.enc.opt; opt.Workers == 0 || j.finished || j.deflated-deflated < workerMin {
		f.compress(j.enc.frameType)
	} else {
		f.detach()
		opt.Go(func() {
			defer close(f.done)
			f.compress(j.enc.frameType)
		})
	}
	j.closed = append(j.closed, f)
	j.frame.startFrame()
	j.touched, j.before = 0, j.made.total
	return j.finishFrames(j.enc.opt.Workers)
}

// detach gives f memory of its own, for a worker.
func (f *closedFrame) detach() {
	for i, col := range f.cols {
		f.own[i] = append(f.own[i][:0], col...)
	}
	f.cols, f.fresh, f.done = f.own, slices.Clone(f.fresh), make(chan struct{})
}

// compress makes the bytes of f, and sees that they read as what was checked.
func (f *closedFrame) compress(frameType uint8) {
	f.bytes = pack.BeginFrame(f.bytes[:0])
	payload := len(f.bytes)
	f.bytes, f.scratch, f.size = f.appendTo(f.bytes, f.scratch, frameType, f.how)
	pack.EndFrame(f.bytes, 0, frameType)
	f.err = f.readsAs(f.bytes[payload:], frameType)
	f.frameContent = frameContent{}
}

func (f *closedFrame) readsAs(payload []byte, frameType uint8) (err error) {
	var fresh []ident.VolumeID
	if fresh, f.scratch, err = f.check.open(payload, frameType, nil, f.scratch); err != nil {
		return err
	}
	if !slices.Equal(fresh, f.fresh) || f.check.segments != uint64(f.segments) || !slices.EqualFunc(f.check.cols[:], f.cols[:], bytes.Equal) {
		return errors.New("the content differs")
	}
	return nil
}

func (f *closedFrame) wait() {
	if f.done != nil {
		<-f.done
	}
}

// finishFrames adds closed frames to packs, in order, until at most so many are left and the first of these is a worker's.
func (j *job) finishFrames(left int) error {
	for len(j.closed) > left || len(j.closed) > 0 && j.closed[0].done == nil {
		f := j.closed[0]
		j.closed = j.closed[1:]
		f.wait()
		if f.err != nil {
			return fmt.Errorf("what was compressed does not expand to what was encoded: %w", f.err)
		}
		if err := j.addFrame(f); err != nil {
			return err
		}
		closedFrames.put(f)
	}
	return nil
}

// addFrame adds f to the open pack, or begins another one with it.
func (j *job) addFrame(f *closedFrame) error {
	if len(j.open)+len(f.bytes) > pack.MaxBytes {
		if err := j.closePack(); err != nil {
			return err
		}
	}
	at := len(j.open)
	if at == 0 {
		j.open = pack.AppendHeader(j.open, pack.Wire)
		j.namer.Reset()
	}
	j.open = append(j.open, f.bytes...)
	j.namer.Add(j.open[at:])
	j.book(&f.bill, f.size, len(j.open)-at)
	for _, r := range f.lent { // raw literals are the end of a frame
		j.lent.pack = pack.AppendLent(j.lent.pack, len(j.open)-f.bill.plain[colRaw]+r.at, r.locations)
	}
	j.enc.packaged = f.part
	return nil
}

// closePack hands the open pack out, in memory of its own that is as large as the pack.
func (j *job) closePack() error {
	if len(j.open) == 0 {
		return nil
	}
	p := pack.Pack{Ref: pack.Ref{ID: j.namer.ID(), Size: uint32(len(j.open))}, Bytes: append([]byte(nil), j.open...), Lent: j.lent.closePack()}
	j.open = j.open[:0]
	j.summary.Packs = append(j.summary.Packs, p.Ref)
	if err := j.put(p); err != nil {
		return fmt.Errorf("pack %d of the epoch: %w", len(j.summary.Packs)-1, err)
	}
	return nil
}
