package codec

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// An epoch whose upload was interrupted continues after the packs that the provider has. Those packs
// cannot be made again in another process, because they depend on the index, the effort and the
// replies of the provider. They stay valid nevertheless: a new piece can begin at any block.
//
// The Encoder does not trust the record of the earlier attempt. It compares the old and new content
// up to the end of each pack, and keeps the pack only if the state hash changes as the pack changes
// it.

const (
	// resumableBytesMin is the size from which an epoch can be resumed. A smaller one is about one pack.
	resumableBytesMin = 1 << 20

	// Bulk packs overtake the frames of small pieces, and no mark can be set while those wait. They
	// therefore wait for at most this many pieces.
	piecesPerMark = 16
)

// ResumeLog keeps the progress of an epoch for a later attempt. All attempts must have the same
// previous point. Encode calls the methods on its own goroutine, in this order.
type ResumeLog interface {
	// Earlier returns the layout of an earlier attempt, and the marks of its first packs, all of
	// which the provider must have. It returns no marks if there was no such attempt.
	Earlier(ctx context.Context) (Layout, []Mark, error)

	// Begin starts the record of this attempt, which replaces the earlier one. It begins with the
	// marks that are kept.
	Begin(layout Layout, kept []Mark)

	// Add appends the mark of the next new pack, before the pack is passed to put.
	Add(Mark)
}

// Layout fixes the order in which the blocks of an epoch are encoded, and what its packs may use.
type Layout struct {
	FrameType uint8          `json:"frame_type"`
	Volumes   []VolumeLayout `json:"volumes"`
}

// VolumeLayout is the part of a Layout for one volume.
type VolumeLayout struct {
	Target   ident.VolumeID `json:"id"` // the volume that the packs write
	Size     int64          `json:"size"`
	Metadata [][2]int64     `json:"metadata"` // start and end of the written blocks of the first pass; sorted
}

// Mark describes a pack.
type Mark struct {
	Pack pack.Ref `json:"pack"`
	End  *PackEnd `json:"end,omitempty"` // nil if encoding cannot continue after this pack

	Progress float64 `json:"progress,omitempty"` // Encoder.Progress with this pack
}

// PackEnd says that a pack and those before it hold exactly the changes before a position.
type PackEnd struct {
	Pass   int        `json:"pass"`
	Volume int        `json:"volume"` // index into Layout.Volumes
	Off    int64      `json:"offset"`
	State  leaf.State `json:"state"` // the sum of their changes to the state hashes of all volumes

	// Results describes the blocks that those packs have added to the results stream since the start
	// of the piece. It is 0 at the end of a piece.
	Results resultsDigest `json:"results,omitempty"`
}

// resultsDigest is a hash of a sequence of leaf blocks. It is 0 for the empty sequence.
type resultsDigest uint64

// with returns the digest of the sequence with one more block.
func (d resultsDigest) with(block leaf.Leaf) resultsDigest {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:], uint64(d))
	binary.LittleEndian.PutUint64(b[8:], uint64(block))
	return resultsDigest(xxh3.Hash(b[:]))
}

func packEndAt(at position, state leaf.State) *PackEnd {
	return &PackEnd{Pass: at.pass, Volume: at.change, Off: at.off, State: state}
}

func (e *PackEnd) position() position { return position{pass: e.Pass, change: e.Volume, off: e.Off} }

func (p position) before(o position) bool {
	return cmp.Or(cmp.Compare(p.pass, o.pass), cmp.Compare(p.change, o.change), cmp.Compare(p.off, o.off)) < 0
}

// SetResumeLog sets the log for the following epochs. With nil, they are encoded from the start.
func (e *Encoder) SetResumeLog(log ResumeLog) { e.resumeLog = log }

// canResume reports whether the epoch keeps a ResumeLog. The state hash cannot show that a Whole
// change has all its blocks of zeroes.
func (ep *epoch) canResume() bool {
	whole := slices.ContainsFunc(ep.changes, func(c VolumeChange) bool { return c.Whole })
	return ep.enc.resumeLog != nil && piecesBytes(ep.pieces) >= resumableBytesMin && !whole
}

// passAt returns the pass that the leaf block at off belongs to, and the end of the block's region.
func (c *VolumeChange) passAt(off int64) (pass int, end int64) {
	if c.layout == nil {
		kind, end := c.Map.RegionAt(off)
		if kind.IsMetadata() {
			return passMeta, end
		}
		return passData, end
	}

	ranges := c.layout.Metadata
	switch i := sort.Search(len(ranges), func(i int) bool { return ranges[i][1] > off }); {
	case i == len(ranges):
		return passData, math.MaxInt64
	case ranges[i][0] > off:
		return passData, ranges[i][0]
	default:
		return passMeta, ranges[i][1]
	}
}

// layout returns the Layout of the epoch.
func (ep *epoch) layout() Layout {
	layout := Layout{FrameType: ep.enc.frameType}
	for i := range ep.changes {
		change := &ep.changes[i]
		layout.Volumes = append(layout.Volumes, VolumeLayout{
			Target:   change.target(),
			Size:     change.Size,
			Metadata: change.writtenMetadata(),
		})
	}
	return layout
}

func (c *VolumeChange) writtenMetadata() (ranges [][2]int64) {
	for extents := c.Extents; len(extents) > 0; {
		at, end, n := joined(extents)
		extents = extents[n:]

		for at < end {
			pass, regionEnd := c.passAt(at)
			next := blockCeil(min(regionEnd, end))
			if pass == passMeta {
				ranges = append(ranges, [2]int64{at, next})
			}
			at = next
		}
	}
	return ranges
}

// withLayout returns a copy of the epoch that assigns blocks to passes as an earlier attempt did,
// whose file-system maps may have been older. It returns nil if the layout does not fit the epoch.
func (ep *epoch) withLayout(layout Layout) *epoch {
	if layout.FrameType != ep.enc.frameType || len(layout.Volumes) != len(ep.changes) {
		return nil
	}

	earlier := *ep
	earlier.changes = slices.Clone(ep.changes)
	for i := range earlier.changes {
		change, volume := &earlier.changes[i], &layout.Volumes[i]
		if volume.Target != change.target() || volume.Size != change.Size || !volume.valid() {
			return nil
		}
		change.layout = volume
	}
	return &earlier
}

func (v *VolumeLayout) valid() bool {
	var last int64
	for _, r := range v.Metadata {
		if r[0] < last || r[1] <= r[0] || (r[0]|r[1])%blockSize != 0 {
			return false
		}
		last = r[1]
	}
	return true
}

// resume takes over the packs of an earlier attempt that fit the epoch, and leaves only the rest to
// be encoded. It passes those packs to put without their bytes.
func (c *collector) resume(ctx context.Context) error {
	layout, marks, err := c.enc.resumeLog.Earlier(ctx)
	if err != nil {
		return err
	}

	earlier := c.withLayout(layout)
	if earlier == nil {
		marks = nil
	}
	if marks, err = c.keepMatching(ctx, earlier, marks); err != nil {
		return err
	}

	// The pieces keep the boundaries of the earlier attempt, so that its later packs can repeat.
	if len(marks) > 0 {
		c.changes = earlier.changes
		if c.pieces, err = cut(c.changes, c.enc.pieceSize); err != nil {
			return err
		}
		c.skipTo(marks[len(marks)-1].End)
	}

	c.enc.resumeLog.Begin(c.layout(), marks)
	for _, mark := range marks {
		c.resumed = min(max(mark.Progress, c.resumed), 1)
		c.enc.packaged = c.resumed
		if err := c.list(pack.Pack{Ref: mark.Pack}); err != nil {
			return err
		}
	}
	return nil
}

// keepMatching returns the longest prefix of marks that matches the content of the epoch and after
// which encoding can continue. It adds the changes of that prefix to the collector's results.
func (c *collector) keepMatching(ctx context.Context, earlier *epoch, marks []Mark) ([]Mark, error) {
	var from position
	var packBytes uint64
	kept := 0
	for i, mark := range marks {
		packBytes += uint64(mark.Pack.Size)
		if mark.End == nil {
			continue
		}

		to := mark.End.position()
		if !from.before(to) || !c.contains(to) {
			break
		}

		j := &job{epoch: earlier, piece: piece{from: from, to: to, bytes: c.enc.pieceSize}, comparing: true}
		if err := j.compare(ctx); err != nil {
			return nil, err
		}
		if c.state.Plus(j.summary.stateChange()) != mark.End.State {
			break
		}

		j.summary.chargeMostChanged(packBytes)
		c.addResults(j)
		c.enc.insertPending()
		from, packBytes, kept = to, 0, i+1
	}

	return marks[:kept], nil
}

// contains reports whether a piece of the epoch can end at a position.
func (ep *epoch) contains(at position) bool {
	inVolume := at.change >= 0 && at.change < len(ep.changes) && at.off >= 0 && at.off%blockSize == 0
	return at == ep.pieces[len(ep.pieces)-1].to || (inVolume && (at.pass == passMeta || at.pass == passData))
}

// skipTo counts the pieces before end as done, and lets the next one begin there.
func (c *collector) skipTo(end *PackEnd) {
	at := end.position()
	for c.done < len(c.pieces) && !at.before(c.pieces[c.done].to) {
		c.done++
	}
	if c.done < len(c.pieces) {
		next := &c.pieces[c.done]
		next.sentFrom = next.from
		next.sentResults = end.Results
		next.from = at
	}
}

// restoreResults fills the results stream with the part of the piece that an earlier attempt has
// sent, so that the rest can copy from it.
//
// The verification reads the same stream, so it would not notice if the provider's stream ended
// differently. The blocks are therefore used only if they have the digest of the earlier attempt.
func (j *job) restoreResults(ctx context.Context) error {
	if j.piece.sentResults == 0 {
		return nil
	}

	j.restoring = true
	j.bulk.on = false
	sent := piece{from: j.piece.sentFrom, to: j.piece.from}
	for _, s := range sent.stretches(j.changes) {
		if err := j.volume(ctx, s); err != nil {
			return err
		}
	}
	j.restoring = false

	// keepMatching has counted the holes of that part already.
	clear(j.summary.Volumes)
	clear(j.notices)
	j.seen, j.doneBytes = 0, 0

	j.matcher.last = lastChunk{}
	if j.matcher.resultsDigest != j.piece.sentResults {
		j.results.reset()
		j.matcher.repeats.reset()
		j.matcher.resultsDigest = 0
	}

	j.before = j.results.total
	j.verify.results.total = j.results.total
	return nil
}

// restoreWindow adds the data blocks of w to the results stream, and returns the bytes of w.
func (j *job) restoreWindow(w *window) int {
	w.blocks = j.blocks
	for k := range w.blocks {
		if b := &w.blocks[k]; !b.unchanged && !b.zero() {
			j.matcher.stream = j.results.total - int64(k*blockSize)
			j.matcher.end(w, k*blockSize, (k+1)*blockSize)
		}
	}
	return len(w.new)
}

// compare is like run, but only counts and indexes the changes of the piece.
func (j *job) compare(ctx context.Context) error {
	if err := j.turn(ctx, 0); err != nil {
		return err
	}

	j.begin()
	defer j.release()

	j.bulk.on = false
	for _, s := range j.piece.stretches(j.changes) {
		if err := j.volume(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// compareWindow counts and indexes the classified blocks of w, and returns their bytes.
func (j *job) compareWindow(i int, w *window) int {
	j.tally(i, w.off, j.blocks)
	j.learnHurried(j.changes[i].Volume, w.off, w.new)
	return len(w.new)
}

// stateChange returns the sum of the changes to the state hashes in the summary of a piece.
func (s *Summary) stateChange() (sum leaf.State) {
	for i := range s.Volumes {
		sum = sum.Plus(s.Volumes[i].State)
	}
	return sum
}

// chargeMostChanged attributes the bytes of packs whose frames are not known to the volume and
// class with the most changed bytes.
func (s *Summary) chargeMostChanged(packBytes uint64) {
	volume, class := &s.Volumes[0], classify.LargeData
	for i := range s.Volumes {
		for k, count := range s.Volumes[i].Counts {
			if count.ShareBytes > volume.Counts[class].ShareBytes {
				volume, class = &s.Volumes[i], classify.Class(k)
			}
		}
	}

	volume.Counts[class].WireBytes += packBytes
	volume.Encodings[class][EncodedLiteral].Wire += packBytes
}

// noteVerified adds a block that the verification has decoded to the state of the job's frames.
func (j *job) noteVerified(v ident.VolumeID, index uint64, before, after leaf.Leaf) error {
	j.verified = j.verified.Replace(v, index, before, after)
	return nil
}

// verifiedEnd returns the end of the frames that are verified so far, with the state change of this
// piece alone. It returns nil if they have no chunk, or the epoch keeps no ResumeLog.
func (j *job) verifiedEnd() *PackEnd {
	decoded := j.verify
	if !j.resumable || decoded.volume < 0 {
		return nil
	}
	at := position{pass: decoded.pass, change: j.byID[decoded.table[decoded.volume]], off: blockCeil(decoded.end)}
	end := packEndAt(at, j.verified)
	end.Results = j.verifiedResults
	return end
}

func (j *job) hasBulkPacks() bool {
	return slices.ContainsFunc(j.packs, func(p pack.Pack) bool { return pack.IsBulk(p.Bytes) })
}

// endsOfPacks returns Mark.End for each pack of j, which must be the next job to be added to the
// results. Bulk packs are not ordered, so a piece that has any can only be skipped as a whole.
func (c *collector) endsOfPacks(j *job) []*PackEnd {
	ends := make([]*PackEnd, len(j.packs))
	if len(ends) == 0 || !c.resumable {
		return ends
	}

	ends[len(ends)-1] = packEndAt(j.piece.to, c.state.Plus(j.summary.stateChange()))
	if j.hasBulkPacks() {
		return ends
	}

	for i, end := range j.packEnds {
		if end != nil {
			ends[i] = packEndAt(end.position(), c.state.Plus(end.State))
			ends[i].Results = end.Results
		}
	}
	return ends
}
