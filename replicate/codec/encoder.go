package codec

import (
	"context"
	"fmt"
	"log/slog"
	"math"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// Summary is what became of an epoch.
type Summary struct {
	Volumes []VolumeSummary // one for each VolumeChange, in the same order
	Packs   []pack.Ref      // in the order in which they must be decoded; none if nothing was written
}

// Encoder turns the epochs of one group into packs. It keeps an index of the group's earlier content from epoch to
// epoch. Not safe for concurrent use.
type Encoder struct {
	opt     Options
	log     *slog.Logger
	index   *index
	pending []addition // of the epoch that was encoded last
	past    map[ident.VolumeID]*[numPass]past

	frameType uint8   // that is written
	hurry     bool    // less effort for long columns
	packaged  float64 // see Packaged

	inodeLogs inodeLogs
	logged    []loggedItem // of the epoch that was encoded last

	decisions decisions
	spent     *account
	spending  []spending // of the epoch that was encoded last
}

// NewEncoder returns an Encoder that knows no earlier content yet; it learns it from the epochs that it encodes and,
// a part with each epoch, from the old content that it is shown.
func NewEncoder(opt Options) *Encoder {
	opt.setDefaults()
	return &Encoder{opt: opt, log: opt.Logger, frameType: FrameType, inodeLogs: inodeLogs{of: make(map[ident.VolumeID]*inodeLog)}, past: make(map[ident.VolumeID]*[numPass]past), spent: newAccount()}
}

// Encode encodes what changes tell, which must name every volume of the group once: volumes without extents only lend
// their old content. Packs are handed to put as they fill, in order; each has been decoded again and its result
// compared before. put owns the pack. When Encode fails, packs that put has got are of no use.
//
// What Encode learned for later epochs counts after Accept; a call of Encode without one forgets it.
func (e *Encoder) Encode(ctx context.Context, changes []VolumeChange, put func(pack.Pack) error) (Summary, error) {
	e.Forget()
	e.inodeLogs.keep(changes)
	if err := e.prepare(ctx, changes); err != nil {
		return Summary{}, err
	}
	j := newJob(e, changes, put)
	defer j.release()
	if err := j.run(ctx); err != nil {
		return Summary{}, err
	}
	return j.summary, nil
}

// WriteUpTo has the next epochs written in the newest format that is not above formatMax, the highest that whoever decodes them
// reads; 0 stands for the oldest.
func (e *Encoder) WriteUpTo(formatMax uint32) {
	e.frameType = uint8(min(max(formatMax, oldestFrameType), FrameType))
}

// Hurry has long columns of the next epochs compressed with less effort at Balanced: for when the link waits for packaging, not
// packaging for the link.
func (e *Encoder) Hurry(on bool) { e.hurry = on }

// Packaged is about the share of the epoch that the packs contain which put has got. It is for put to call.
func (e *Encoder) Packaged() float64 { return e.packaged }

// Accept is to be called when the epoch that was encoded last has been committed: its content is earlier content now.
func (e *Encoder) Accept() {
	e.insertPending()
	e.learnLog()
	e.spent.add(e.spending)
	e.Forget()
}

// Forget drops what the last Encode would have added to what the Encoder knows.
func (e *Encoder) Forget() {
	e.pending, e.spending, e.logged = e.pending[:0], e.spending[:0], e.logged[:0]
}

func (e *Encoder) insertPending() {
	if len(e.pending) > 0 {
		e.index.insertAll(e.pending)
	}
	e.pending = e.pending[:0]
}

// pendingMax bounds the additions that wait for Accept; what goes beyond is added at once, and is a miss until then.
const pendingMax = 1 << 20

// Of what content one sub-block in so many is learned: what nothing compresses is seldom copied in pieces, and Fast does not
// look for small ones.
const (
	rawLearned  = 16
	fastLearned = 4
)

// learn notes one in every sub-blocks of the new content of leaf blocks for Accept.
func (e *Encoder) learn(v ident.VolumeID, off int64, content []byte, every int) {
	if e.index == nil {
		return
	}
	e.pending = e.index.hash(e.pending, v, off, content, every)
	if len(e.pending) > pendingMax {
		e.insertPending()
	}
}

// pastOf is what searches brought to a volume lately. A volume that is new may go either way.
func (e *Encoder) pastOf(v ident.VolumeID) *[numPass]past {
	p := e.past[v]
	if p == nil {
		p = &[numPass]past{{0.5, 0.5, 0.5}, {0.5, 0.5, 0.5}}
		e.past[v] = p
	}
	return p
}

// Record makes r get a sample of each decision of the next epochs; nil ends that. As Options.Recorder.
func (e *Encoder) Record(r engine.Recorder) { e.opt.Recorder = r }

// prepare makes the index ready: one that has room for the volumes, with another part of their old content.
func (e *Encoder) prepare(ctx context.Context, changes []VolumeChange) error {
	e.makeIndex(changes)
	return e.Warm(ctx, changes, e.opt.WarmBytes)
}

// makeIndex sees to an index that has room for all volumes of the group.
func (e *Encoder) makeIndex(volumes []VolumeChange) {
	if e.opt.IndexBytes < 0 {
		return
	}
	var total int64
	for i := range volumes {
		total += volumes[i].Size
	}
	limit, room := e.opt.indexBytes(total), total+total/4
	if e.index == nil || !e.index.fits(limit, total) {
		e.index = newIndex(limit, room)
		e.log.Debug("index of earlier content", "volume_bytes", total, "bytes_max", bytesOf(e.index.table.most),
			"sub_block_bytes", e.index.sub)
	}
	e.index.allow(limit, room)
}

// Prepare makes the Encoder know all old content of the volumes that changes name, as Warm without a limit does.
func (e *Encoder) Prepare(ctx context.Context, changes []VolumeChange) error {
	if err := e.prepare(ctx, changes); err != nil {
		return err
	}
	return e.Warm(ctx, changes, math.MaxInt64)
}

// readView reads old or new content; a nil view contains zeroes.
func readView(v View, p []byte, id ident.VolumeID, off int64) error {
	if v == nil {
		clear(p)
		return nil
	}
	if err := v.ReadAt(p, off); err != nil {
		return fmt.Errorf("content of volume %s at %d+%d: %w", id, off, len(p), err)
	}
	return nil
}

// passAt says which pass the leaf block at off belongs to, and where that ends.
func passAt(m *classify.Map, off int64) (pass int, end int64) {
	kind, end := m.RegionAt(off)
	if kind.IsMetadata() {
		return passMeta, end
	}
	return passData, end
}
