package codec

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

// run is a range of adjacent blocks of one class.
type run struct {
	change   int // index of the volume's change
	pass     int
	w        *window
	from, to int  // its blocks in w
	a, b     int  // the bytes of w that are encoded, once a path has chosen them
	more     bool // the next window continues where the run ends
	cut      bool // the run ends before a deflate stream that needs a whole window
}

// encodeRun encodes a run on the path of its class. A path may move run.to to the start or
// the end of a deflate stream.
func (j *job) encodeRun(run *run) error {
	switch j.pathOf(run) {
	case classify.ZeroBlock:
		return j.sendNotice(run)
	case classify.MetadataOnly:
		return j.sendMetadata(run)
	case classify.SmallData:
		return j.sendDelta(run)
	case classify.MediumData:
		return j.sendChangedRun(run)
	default:
		return j.sendBlocks(run)
	}
}

// pathOf returns the class whose path r takes. Blocks that the provider already stores are
// referenced whole, whatever their class.
func (j *job) pathOf(r *run) classify.Class {
	first := &j.blocks[r.from]
	if first.deduplicated {
		return classify.LargeData
	}
	return j.enc.paths[first.class]
}

// classPaths gives each class its own path. BenchmarkClassPaths changes that, to measure what a
// path saves.
var classPaths = [numClasses]classify.Class{
	classify.ZeroBlock, classify.MetadataOnly, classify.SmallData, classify.MediumData, classify.LargeData,
}

// sendNotice sends no content: the blocks are unchanged, or have become zero.
func (j *job) sendNotice(r *run) error {
	if j.blocks[r.from].unchanged {
		return nil // tally adds them to the volume's notice
	}
	return j.zero(r.change, r.pass, r.w.off+int64(r.from*blockSize), j.blocks[r.from:r.to])
}

// sendMetadata sends the changed fields. Inodes and log items are derived from their other forms on
// the volume.
func (j *job) sendMetadata(r *run) error {
	j.selectChangedBytes(r)
	matches := j.findCopies(r, engine.SearchInner)
	matches = j.transformInodes(r, matches)
	matches = j.fs.logItems(r.change, r.w, r.a, r.b, matches)
	matches = j.fs.extInodes(r.change, r.w, r.a, r.b, matches)
	return j.writeRun(r, matches)
}

// deltaEdit is the number of changed bytes in a block up to which a copy from elsewhere saves too
// little to look for it.
const deltaEdit = 32

// sendDelta sends the difference from the old content at the same address. Only longer edits are
// looked up in the index.
func (j *job) sendDelta(run *run) error {
	j.selectChangedBytes(run)

	deepest := engine.SearchNear
	for _, b := range j.blocks[run.from:run.to] {
		if b.changed > deltaEdit {
			deepest = engine.SearchInner
		}
	}

	matches := j.transformInodes(run, j.findCopies(run, deepest))
	return j.writeRun(run, j.approximate(run, matches))
}

// sendChangedRun sends the bytes from the first change to the last as new content.
func (j *job) sendChangedRun(r *run) error {
	j.selectChangedBytes(r)
	return j.sendContent(r)
}

// sendBlocks sends whole blocks: in a bulk pack, as references to blocks that the provider stores,
// or as new content.
func (j *job) sendBlocks(run *run) error {
	switch first := &j.blocks[run.from]; {
	case first.bulk:
		j.writeBulk(run.change, run.w, run.from, run.to)
		return nil
	case first.deduplicated:
		j.deduplicate(run.change, run.pass, run.w, run.from, run.to)
		return j.grown(int64((run.to - run.from) * blockSize))
	}

	run.a = run.from * blockSize
	run.b = j.endOf(run)
	return j.sendContent(run)
}

// sendContent sends new content, with every search for copies that the effort allows.
//
// A deflate stream can be sent as its uncompressed content only if the whole stream lies in one
// chunk. If a stream reaches past the end of the run, sendContent therefore moves that end.
func (j *job) sendContent(run *run) error {
	matches := j.findCopies(run, engine.SearchInner)
	if j.answer != engine.SearchInner { // the effort allows no search for streams
		return j.refineAndWrite(run, matches)
	}

	streams := j.unpacker
	dataEnd := j.dataUpTo(run.to)
	matches = streams.unpack(run.w, run.a, run.b, dataEnd*blockSize, matches, j.matcher.stream)

	endsInLaterRun := streams.beyond > run.b
	endsInNextWindow := streams.cut >= run.a && run.more && dataEnd >= len(j.blocks)
	nextWindowHoldsMore := run.from > 0 || j.reach < windowBytes
	switch {
	case endsInLaterRun:
		// The last blocks of a stream often have another class. The run grows to include them.
		return j.sendBlocksUpTo(run, streams.beyond)
	case endsInNextWindow && streams.cut > run.a:
		// The run ends where the stream starts, so that the next window starts with the stream.
		matches = streams.before(matches)
		run.b = streams.cut
		run.to = streams.cut / blockSize
		run.cut = true
	case endsInNextWindow && nextWindowHoldsMore:
		// The run starts with the stream. Nothing is sent now, and a window of the full size starts
		// at the run.
		j.reach = windowBytes
		run.to = run.from
		return nil
	default:
		// Every stream ends in the run, or is longer than a window and is sent as it is.
	}

	return j.refineAndWrite(run, matches)
}

// refineAndWrite adds to matches the results of the searches for particular content, and writes r.
// Those searches find inodes, database rows, slices of archives and rebuilt programs.
func (j *job) refineAndWrite(r *run, matches []match) error {
	matches = j.transformInodes(r, matches)
	if j.findsRows(&j.changes[r.change]) {
		matches = j.rows.cover(r.w, r.a, r.b, matches, j.effort())
	}
	matches = j.slices(r.change, r.w, r.a, r.b, matches)
	return j.writeRun(r, j.approximate(r, matches))
}

// sendBlocksUpTo extends r to the offset end of its window, and sends all of it as LargeData.
func (j *job) sendBlocksUpTo(r *run, end int) error {
	r.to = int(blockCeil(int64(end)) / blockSize)
	for k := r.from; k < r.to; k++ {
		j.blocks[k].class = classify.LargeData
	}
	return j.sendBlocks(r)
}
