package codec

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// When a frame is closed, bytes: so that two of them go into a pack, and a decoder's memory stays within its bound.
const (
	frameLiterals = 3 << 20
	frameControl  = 1 << 20
	frameTouched  = 64 << 20
	frameMade     = MaxRepeat - 2*windowBytes
	frameRaw      = 512 << 10 // where next to nothing else is in it: so much stays in the processor's cache until the pack has it
	frameRawOnly  = 4 << 10   // of what is compressed
)

// windowBytes is how much content is compared at a time; rawWindow where nothing compresses it, lookBytes how much of it is read
// and compared before the next piece, so that it is in the processor's cache.
const (
	windowBytes = 1 << 20
	rawWindow   = 256 << 10
	lookBytes   = 128 << 10
)

// workspace is the memory of a job. Groups share them: an epoch of a few KiB must not cost each group some MiB.
type workspace struct {
	old, new []byte
	blocks   []block
	frame    frameWriter
	open     []byte // the pack that is being filled; empty: none
	made     results
	matcher  *matcher
	unpacker *unpacker
	verify   *decoder
	namer    *pack.Namer
	scratch  []byte
	literals []byte // of a trial
	packed   []byte // of a trial: literals that are compressed
}

var workspaces = newKept(func() *workspace {
	s := &workspace{verify: &decoder{}, namer: pack.NewNamer(), old: make([]byte, windowBytes), new: make([]byte, windowBytes)}
	s.made.ahead = MaxRepeat
	s.matcher, s.unpacker = newMatcher(&s.made), newUnpacker(&s.made)
	return s
})

// job encodes one epoch.
type job struct {
	*workspace
	enc     *Encoder
	changes []VolumeChange
	byID    map[ident.VolumeID]int // index into changes
	put     func(pack.Pack) error
	summary Summary

	sensitivity engine.Sensitivity // of the open frame

	traits    engine.Run // features of the chunk that is being encoded
	answer    engine.Search
	decisions []pendingDecision // of the open frame

	closed []*closedFrame // not in a pack yet, in order

	lent     lending
	mixed    bool  // of the window before, not every block became a part of the stream of results
	written  int64 // by hosts, of all changes, bytes
	reach    int   // how much of what comes next is compared at a time, bytes
	touched  int64 // by the open frame
	before   int64 // of the stream of results: where the open frame begins
	deflated int64 // bytes that went through the compressor
	seen     int64 // host bytes of the windows that are done
	gone     int64 // host bytes that are done
	finished bool  // nothing comes after the open frame
	zeroes   zeroRun
	hole     hole
	notices  []notice // by index of changes
}

// notice counts unchanged blocks of a volume.
type notice struct{ off, end, blocks int64 }

func newJob(e *Encoder, changes []VolumeChange, put func(pack.Pack) error) *job {
	j := &job{workspace: workspaces.get(), enc: e, changes: changes, put: put}
	j.byID = make(map[ident.VolumeID]int, len(changes))
	j.summary.Volumes = make([]VolumeSummary, len(changes))
	j.notices = make([]notice, len(changes))
	j.sensitivity, j.reach = e.opt.Sensitivity, windowBytes
	e.packaged = 1 // of a short pack, which has no frame that is closed
	j.frame.startEpoch()
	for i := range changes {
		c := &changes[i]
		j.byID[c.Volume] = i
		j.summary.Volumes[i] = VolumeSummary{Volume: c.Volume, State: c.State}
		if len(c.Extents) > 0 {
			j.frame.number(c.Volume)
		}
		for _, x := range c.Extents {
			j.written += x.Len
		}
	}
	j.open = j.open[:0] // an epoch that failed leaves something
	j.made.reset()
	j.matcher.start(e.index, j)
	j.unpacker.start(e.index, j)
	j.thoroughly()
	volumes := make([]ident.VolumeID, len(changes))
	for i := range changes {
		volumes[i] = changes[i].Volume
	}
	j.verify.start(Target{Old: j.oldView, Volumes: volumes, Emit: func(Chunk) error { return nil }})
	j.verify.made.from = &j.made
	return j
}

// release gives the memory back.
func (j *job) release() {
	for _, f := range j.closed { // an epoch that failed leaves some
		f.wait()
	}
	j.matcher.start(nil, nil)
	j.unpacker.start(nil, nil)
	j.verify.start(Target{})
	workspaces.put(j.workspace)
	j.workspace = nil
}

func (j *job) oldView(v ident.VolumeID) View {
	if i, ok := j.byID[v]; ok {
		return j.changes[i].Old
	}
	return nil
}

// source implements sources.
func (j *job) source(v ident.VolumeID) (number int, old View, ok bool) {
	i, ok := j.byID[v]
	if !ok || j.changes[i].Old == nil {
		return 0, nil, false
	}
	return j.frame.number(v), j.changes[i].Old, true
}

func (j *job) run(ctx context.Context) error {
	for pass := range numPass {
		for i := range j.changes {
			if err := j.volume(ctx, i, pass); err != nil {
				return fmt.Errorf("encoding volume %s: %w", j.changes[i].Volume, err)
			}
		}
	}
	j.finished = true
	for i, n := range j.notices {
		if n.blocks > 0 {
			j.frame.notice(j.changes[i].Volume, n.off, n.end-n.off, n.blocks)
			j.summary.Volumes[i].Encodings[classify.ZeroBlock][EncodedNotice].Chunks++
		}
	}
	if done, err := j.closeShort(); done || err != nil {
		return err
	}
	if err := j.closeFrame(); err != nil {
		return err
	}
	if err := j.finishFrames(0); err != nil {
		return err
	}
	return j.closePack()
}

// grown closes the frame when it is large enough.
func (j *job) grown(touched int64) error {
	j.touched += touched
	c := &j.frame.cols
	control := 0
	for i := range numColumns {
		if i != colData && i != colRaw {
			control += len(c[i])
		}
	}
	raw := len(c[colRaw]) >= frameRaw && len(c[colData])+control < frameRawOnly
	if !raw && j.unlent() < frameLiterals && control < frameControl && j.touched < frameTouched &&
		j.made.total-j.before < frameMade {
		return nil
	}
	return j.closeFrame()
}
