package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/errkind"
)

// ErrAbsent means that the journal cannot lead from the nearest stored point to the wanted one.
var ErrAbsent = errkind.NotHere.Errorf("the journal of this node does not have the point")

// Replay reads the commits after a stored point, up to a wanted one. It keeps the data file open,
// so the removal of the segment does not disturb it. It is not safe for concurrent use.
type Replay struct {
	Point Point // the wanted point

	j        *Journal
	seg      *segment
	data     vfs.File
	header   record   // record 0 of the segment
	records  []record // the remaining ones
	previous []byte   // the last commit, encoded

	current record
	frames  *frameReader // of current
}

// OpenReplay returns the Replay from a stored point to the point with the given number, which may
// be the stored point itself. It returns ErrAbsent if a part of that way is missing.
func (j *Journal) OpenReplay(from *store.Point, number uint64) (*Replay, error) {
	j.Flush()
	seg := segmentOf(j.segments(from.Group), number)
	if seg == nil || from.Number < seg.base {
		return nil, ErrAbsent
	}

	records, err := j.readRecords(seg)
	if err != nil {
		return nil, err
	}
	if number-seg.base >= uint64(len(records)) || records[number-seg.base].number == 0 {
		return nil, ErrAbsent
	}

	r := &Replay{j: j, seg: seg, header: records[0], previous: from.Commit}
	r.records = records[from.Number-seg.base+1 : number-seg.base+1]
	r.Point = Point{Number: number, Time: records[number-seg.base].time, Commits: len(r.records)}

	for i := range r.records {
		if !r.records[i].has(flagReplayable) {
			return nil, ErrAbsent
		}
		r.Point.Bytes += r.records[i].work()
	}

	r.data, err = j.s.Opt.FS.Open(j.path(seg, dataSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		j.removeSegment(seg)
		return nil, ErrAbsent
	}

	return r, err
}

// Close releases the Replay.
func (r *Replay) Close() error { return r.data.Close() }

// Machine returns the machine definition of the wanted point. known is false if the journal has
// lost it.
func (r *Replay) Machine() (definition string, known bool) {
	b, err := framesOf(r.data, &r.header).open(r.j.s.Opt.Keys)
	return string(b), err == nil
}

// Next returns the next commit and the bytes that it changes, or io.EOF after the wanted one.
func (r *Replay) Next() (c *chain.Commit, changed int64, err error) {
	if len(r.records) == 0 {
		return nil, 0, io.EOF
	}

	r.current, r.records = r.records[0], r.records[1:]
	r.frames = framesOf(r.data, &r.current)
	delta, err := r.frames.open(r.j.s.Opt.Keys)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, r.noteDamage(err)
	}

	whole, err := chain.Expand(delta, slices.Values([][]byte{r.previous}))
	if err == nil {
		c, err = chain.DecodeCommit(whole)
	}
	if err != nil {
		return nil, 0, r.Reject(err)
	}

	r.previous = whole
	return c, r.current.work(), nil
}

// Pack returns the next wire pack of the commit from Next, or io.EOF after the last one. It is the
// function that codec.Decode needs.
func (r *Replay) Pack(int) ([]byte, error) {
	b, err := r.frames.open(r.j.s.Opt.Keys)
	return b, r.noteDamage(err)
}

// Reject reports that the commit from Next, or its packs, are wrong although their checksums match.
// It returns ErrDamaged.
func (r *Replay) Reject(cause error) error {
	return r.noteDamage(fmt.Errorf("%w: point number %d: %s", ErrDamaged, r.current.number, cause.Error()))
}

// noteDamage makes the current record a gap if err is ErrDamaged, and returns err.
func (r *Replay) noteDamage(err error) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	r.j.s.Opt.Logger.Error("journal: a point is damaged; the time up to the next stored point is a gap", "group", r.seg.group, "err", err)
	r.j.damaged.Add(1)
	flagErr := r.j.changeFlags(r.seg, []uint64{r.current.number}, 0, flagReplayable)
	return errors.Join(err, flagErr)
}

// removeSegment removes a segment that has lost a file.
func (j *Journal) removeSegment(seg *segment) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if h := j.byGroup[seg.group]; h != nil && !seg.removed {
		j.damaged.Add(max(1, seg.records))
		j.removeLocked(h, CauseDamage, func(other *segment) bool { return other == seg })
	}
}

// groupIDs returns the groups that may have a journal.
func (j *Journal) groupIDs() (ids []ident.GroupID) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for id := range j.byGroup {
		ids = append(ids, id)
	}
	return ids
}
