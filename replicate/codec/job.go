package codec

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// Sizes in bytes at which a frame is closed. They are chosen so that two frames fit in a pack and a
// decoder stays within its memory limit.
const (
	frameLiterals = 3 << 20
	frameControl  = 1 << 20
	frameTouched  = 64 << 20
	frameResults  = MaxRepeat - 2*windowBytes
	frameRaw      = 512 << 10 // raw literals in a frame with little else; this much stays in the CPU cache until it is packed
	frameRawOnly  = 4 << 10   // frameRaw applies while the other columns total less than this
)

// windowBytes is the amount of content compared at a time, and rawWindow replaces it for
// incompressible content. Within a window, lookBytes are read and compared in one step, so that
// they are still in the CPU cache.
const (
	windowBytes = 1 << 20
	rawWindow   = 256 << 10
	lookBytes   = 128 << 10
)

// workspace holds the buffers of a job. Workspaces are pooled across groups, so that epochs of a
// few KiB do not cost several MiB per group.
type workspace struct {
	old, new []byte
	blocks   []block
	frame    frameWriter
	open     []byte // the pack that is being filled; empty: none
	bulk     bulkState
	results  results
	cache    blockCache
	matcher  *matcher
	unpacker *unpacker
	slicer   slicer
	rows     *rowFinder
	approx   approximator
	verify   *decoder
	check    frameCheck
	scratch  []byte
	literals []byte // buffer for a trial's literals
	packed   []byte // buffer for a trial's compressible literals
}

var workspaces = newKept(func() *workspace {
	s := &workspace{
		verify: &decoder{proven: make(map[proof]int64)},
		rows:   new(rowFinder),
		old:    make([]byte, windowBytes),
		new:    make([]byte, windowBytes),
	}
	s.results.ahead = MaxRepeat
	s.matcher, s.unpacker = newMatcher(&s.results), newUnpacker(&s.results)
	return s
})

// job encodes one piece of an epoch. Its output does not depend on anything that an earlier job
// left in the workspace.
type job struct {
	*epoch
	*workspace // set only while the job runs
	piece      piece
	oldViews   []View // the old content of each change, read through the workspace's cache

	packs   []pack.Pack
	summary Summary // for this piece only; its states are deltas to add to the state hashes
	update  stateUpdate
	priced  []pendingDecision
	largest share // largest share of the last frame, which is charged for the pack header

	comparing bool             // the job only compares the content with the packs of an earlier attempt
	restoring bool             // the job is in restoreResults
	verified  leaf.State       // the change to the state hashes by the closed frames, if the epoch is resumable
	packEnds  map[int]*PackEnd // of the wire packs before the last one, by index into packs

	verifiedResults resultsDigest // of the closed frames

	endTurn   func() // releases the CPU; nil if the job holds none
	turnBytes int64  // bytes processed since the job last got the CPU

	sensitivity engine.Sensitivity // of the open frame

	traits    engine.Run // features of the chunk that is being encoded
	answer    engine.Search
	decisions []pendingDecision // of the open frame

	pageBudget pageBudget
	dedup      dedupState
	mixed      bool  // some blocks of the previous window were not added to the results stream
	reach      int   // size of the next window in bytes
	touched    int64 // bytes of leaf blocks that the open frame touches
	before     int64 // position in the results stream where the open frame begins
	deflated   int64 // bytes that went through the compressor
	seen       int64 // host bytes of the windows that are done
	doneBytes  int64 // host bytes that are done, including those of the current window so far
	fs         fsMatcher
	zeroes     zeroRun
	hole       hole
	notices    []notice // by index of changes
	redirected []match  // buffer of stagedChunk
}

// notice counts unchanged blocks of a volume.
type notice struct{ off, end, blocks int64 }

// begin takes a workspace from the pool and initialises it. release returns it.
func (j *job) begin() {
	e := j.enc
	j.workspace = workspaces.get()
	j.summary.Volumes = make([]VolumeSummary, len(j.changes))
	j.packEnds = make(map[int]*PackEnd)
	j.notices = make([]notice, len(j.changes))
	j.update.hitRates = make(map[ident.VolumeID]*[numPass]hitRates)
	j.sensitivity, j.reach = e.opt.Sensitivity, windowBytes
	j.fs = fsMatcher{changes: j.changes, frameType: e.frameType, logs: &e.inodeLogs}
	j.frame.startEpoch()

	for _, v := range j.named {
		j.frame.number(v)
	}

	j.open = j.open[:0] // a failed epoch may have left data behind
	j.bulk.open, j.bulk.frames = nil, 0
	j.bulk.repeats.reset()
	j.results.reset()
	j.cache.reset()

	for i := range j.changes {
		old := j.changes[i].Old
		if !e.uncached {
			old = j.cache.view(i, old)
		}
		j.oldViews = append(j.oldViews, old)
	}

	j.matcher.start(e.index, j)
	j.unpacker.start(e.index, j)
	if j.usesRecent() {
		j.matcher.recent, j.unpacker.matcher.recent = e.index.recent.index, e.index.recent.index
	}

	j.rows.start(j.numbered)
	j.approx.start(j.numbered)
	j.applySensitivity()

	target := Target{Old: j.oldView, Scheme: j.schemeOf, Volumes: j.volumes, Emit: func(Chunk) error { return nil }}
	if j.resumable {
		target.Leaf = j.noteVerified
	}
	j.verify.start(target)
	j.verify.results.from = &j.results

	if j.piece.from != (position{}) { // only the first piece lists the volumes in its frame
		j.verify.table, j.frame.fresh = append(j.verify.table, j.named...), j.frame.fresh[:0]
	}
}

// release returns the workspace and the CPU.
func (j *job) release() {
	j.matcher.start(nil, nil)
	j.unpacker.start(nil, nil)
	j.verify.start(Target{})
	j.rows.start(nil)
	j.approx.start(nil)
	j.slicer = slicer{}
	clear(j.verify.proven)
	workspaces.put(j.workspace)
	j.workspace, j.oldViews = nil, nil

	if j.endTurn != nil {
		j.endTurn()
	}
}

func (j *job) schemeOf(v ident.VolumeID) leaf.Scheme { return j.changes[j.byID[v]].Scheme }

func (j *job) oldView(v ident.VolumeID) View {
	if i, ok := j.byID[v]; ok {
		return j.oldViews[i]
	}
	return nil
}

// numbered returns the old content of the volume with the given number in the epoch's volume table.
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
	return j.frame.number(v), j.oldViews[i], true
}

// turnMax is the number of bytes after which a job yields the CPU. It is needed because a piece
// with discards can be arbitrarily long.
const turnMax = 32 << 20

// turn ensures that the job holds a CPU for the next n bytes, yielding it after every turnMax
// bytes.
func (j *job) turn(ctx context.Context, n int64) (err error) {
	if j.turnBytes += n; j.endTurn != nil {
		if j.turnBytes < turnMax {
			return ctx.Err()
		}
		j.endTurn()
	}
	j.turnBytes = 0
	j.endTurn, err = j.enc.opt.Crew.AcquireCPU(ctx, j.piece.bytes+j.piece.zeroes)
	return err
}

// run encodes the piece. It holds neither a CPU nor a workspace while it waits for the provider.
func (j *job) run(ctx context.Context) error {
	stretches := j.piece.stretches(j.changes)
	if err := j.dedup.query(ctx, j.changes, stretches); err != nil {
		return err
	}
	if err := j.turn(ctx, 0); err != nil {
		return err
	}

	j.begin()
	defer j.release()

	if err := j.restoreResults(ctx); err != nil {
		return err
	}

	for _, s := range stretches {
		j.startBulk(s)
		if err := j.volume(ctx, s); err != nil {
			return fmt.Errorf("encoding volume %s: %w", j.changes[s.change].Volume, err)
		}
		j.closeBulk()
	}

	j.update.logged = j.fs.logged
	for i, n := range j.notices {
		if n.blocks > 0 {
			j.frame.notice(j.changes[i].target(), n.off, n.end-n.off, n.blocks)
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

// grown adds touched bytes to the open frame's total, and closes the frame if it has reached a size
// limit.
func (j *job) grown(touched int64) error {
	j.touched += touched
	c := &j.frame.cols
	control := 0
	for i := range numColumns {
		if i != colData && i != colRaw {
			control += len(c[i])
		}
	}

	raw := len(c[colRaw]) >= frameRaw && len(c[colData])+control < frameRawOnly || len(c[colRaw]) >= j.sizes.most
	if !raw && j.literalBytes() < frameLiterals && control < frameControl && j.touched < frameTouched &&
		j.results.total-j.before < frameResults {
		return nil
	}

	return j.closeFrame()
}
