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
	slicer   slicer
	rows     *rowFinder
	verify   *decoder
	check    frameCheck
	scratch  []byte
	literals []byte // of a trial
	packed   []byte // of a trial: literals that are compressed
}

var workspaces = newKept(func() *workspace {
	s := &workspace{verify: &decoder{proven: make(map[proof]int64)}, rows: new(rowFinder), old: make([]byte, windowBytes), new: make([]byte, windowBytes)}
	s.made.ahead = MaxRepeat
	s.matcher, s.unpacker = newMatcher(&s.made), newUnpacker(&s.made)
	return s
})

// job encodes one piece of an epoch. What it makes depends on nothing that an earlier job has left in the workspace.
type job struct {
	*epoch
	*workspace // while it runs
	piece      piece

	packs   []pack.Pack
	summary Summary // of the piece alone: states are what it adds to them
	lesson  lesson
	priced  []pendingDecision
	largest share // of the last frame; it pays for the header of the pack

	endTurn   func() // nil: it has no processor
	turnBytes int64  // that were looked at in this turn

	sensitivity engine.Sensitivity // of the open frame

	traits    engine.Run // features of the chunk that is being encoded
	answer    engine.Search
	decisions []pendingDecision // of the open frame

	lent     lending
	mixed    bool  // of the window before, not every block became a part of the stream of results
	reach    int   // how much of what comes next is compared at a time, bytes
	touched  int64 // by the open frame
	before   int64 // of the stream of results: where the open frame begins
	deflated int64 // bytes that went through the compressor
	seen     int64 // host bytes of the windows that are done
	gone     int64 // host bytes that are done
	fs       fsMatcher
	zeroes   zeroRun
	hole     hole
	notices  []notice // by index of changes
}

// notice counts unchanged blocks of a volume.
type notice struct{ off, end, blocks int64 }

// begin takes a workspace, until release.
func (j *job) begin() {
	e := j.enc
	j.workspace = workspaces.get()
	j.summary.Volumes = make([]VolumeSummary, len(j.changes))
	j.notices = make([]notice, len(j.changes))
	j.lesson.past = make(map[ident.VolumeID]*[numPass]past)
	j.sensitivity, j.reach = e.opt.Sensitivity, windowBytes
	j.fs = fsMatcher{changes: j.changes, frameType: e.frameType, logs: &e.inodeLogs}
	j.frame.startEpoch()
	for _, v := range j.named {
		j.frame.number(v)
	}
	j.open = j.open[:0] // an epoch that failed leaves something
	j.made.reset()
	j.matcher.start(e.index, j)
	j.unpacker.start(e.index, j)
	j.rows.start(j.numbered)
	j.thoroughly()
	j.verify.start(Target{Old: j.oldView, Volumes: j.volumes, Emit: func(Chunk) error { return nil }})
	j.verify.made.from = &j.made
	if j.piece.from != (position{}) { // the first piece names them
		j.verify.table, j.frame.fresh = append(j.verify.table, j.named...), j.frame.fresh[:0]
	}
}

// release gives the memory and the processor back.
func (j *job) release() {
	j.matcher.start(nil, nil)
	j.unpacker.start(nil, nil)
	j.verify.start(Target{})
	j.rows.start(nil)
	j.slicer = slicer{}
	clear(j.verify.proven)
	workspaces.put(j.workspace)
	j.workspace = nil
	if j.endTurn != nil {
		j.endTurn()
	}
}

func (j *job) oldView(v ident.VolumeID) View {
	if i, ok := j.byID[v]; ok {
		return j.changes[i].Old
	}
	return nil
}

// numbered is the old content of the volume that has a number in the epoch's table.
func (j *job) numbered(volume int) View {
	for v, n := range j.frame.numbers {
		if n == volume {
			return j.oldView(v)
		}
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

// turnMax is after how much content others get the processor, bytes. A piece that discards data can be of any length.
const turnMax = 32 << 20

// turn sees to a processor for n more bytes.
func (j *job) turn(ctx context.Context, n int64) (err error) {
	if j.turnBytes += n; j.endTurn != nil {
		if j.turnBytes < turnMax {
			return ctx.Err()
		}
		j.endTurn()
	}
	j.turnBytes = 0
	j.endTurn, err = j.enc.opt.Crew.Turn(ctx, j.piece.bytes+j.piece.zeroes)
	return err
}

// run encodes the piece. While it waits for the provider it has neither processor nor workspace.
func (j *job) run(ctx context.Context) error {
	stretches := j.piece.stretches(j.changes)
	if err := j.lent.ask(ctx, j.changes, stretches); err != nil {
		return err
	}
	if err := j.turn(ctx, 0); err != nil {
		return err
	}
	j.begin()
	defer j.release()
	for _, s := range stretches {
		if err := j.volume(ctx, s); err != nil {
			return fmt.Errorf("encoding volume %s: %w", j.changes[s.change].Volume, err)
		}
	}
	j.lesson.logged = j.fs.logged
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
	j.closePack(j.open)
	return nil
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
