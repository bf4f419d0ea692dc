package journal

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/ratelimit"
)

// Scrub checks all journals, and makes each damaged point a gap. It returns the number of points
// that it, Load and the replays have found damaged since the last Scrub.
func (j *Journal) Scrub(ctx context.Context, limiter ratelimit.Limiter) (damaged int64, err error) {
	j.Flush()
	for _, id := range j.groupIDs() {
		for _, seg := range j.segments(id) {
			if err := j.scrubSegment(ctx, seg, limiter); err != nil {
				return 0, err
			}
		}
	}
	j.Flush()
	return j.damaged.Swap(0), nil
}

func (j *Journal) scrubSegment(ctx context.Context, seg *segment, limiter ratelimit.Limiter) error {
	records, err := j.scrubIndex(seg)
	if err != nil || len(records) == 0 {
		return err
	}

	data, err := j.s.Opt.FS.Open(j.path(seg, dataSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		j.removeSegment(seg)
		return nil
	}

	if err != nil {
		return err
	}
	defer data.Close()

	var damaged []uint64
	for i := range records {
		r := &records[i]
		if !r.has(flagReplayable) {
			continue
		}
		if !framesOf(data, r).intact() {
			damaged = append(damaged, r.number)
		}
		if err := limiter.Wait(ctx, int64(r.length)); err != nil {
			return err
		}
	}

	if len(damaged) == 0 {
		return ctx.Err()
	}

	j.s.Opt.Logger.Error("scrub: points of the journal are damaged", "group", seg.group, "points", len(damaged), "first", damaged[0])
	j.damaged.Add(int64(len(damaged)))
	return j.changeFlags(seg, damaged, 0, flagReplayable)
}

// intact reports whether all remaining frames can be read.
func (r *frameReader) intact() bool {
	for {
		if _, err := r.next(); err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}

// scrubIndex returns the records of a segment. It overwrites the damaged ones with zeroes, so that
// they are counted only once.
func (j *Journal) scrubIndex(seg *segment) ([]record, error) {
	j.files.Lock()
	defer j.files.Unlock()

	j.mu.Lock()
	removed, written := seg.removed, seg.records
	j.mu.Unlock()

	if removed || written == 0 {
		return nil, nil
	}

	b, err := j.readIndex(seg)
	if err != nil {
		return nil, err
	}

	records := make([]record, len(b)/recordBytes)
	if len(records) == 0 {
		j.removeSegment(seg)
		return nil, nil
	}

	for i := range records {
		stored := b[i*recordBytes:][:recordBytes]
		records[i] = decodeRecord(stored, seg.base+uint64(i))
		if records[i].number != 0 || leaf.IsZero(stored) {
			continue
		}
		j.damaged.Add(1)
		if err := j.writeAt(seg, indexSuffix, int64(i)*recordBytes, make([]byte, recordBytes)); err != nil {
			return nil, err
		}
	}

	if lost := written - int64(len(records)); lost > 0 { // the file was cut short
		j.damaged.Add(lost)
		return records, j.writeAt(seg, indexSuffix, int64(len(records))*recordBytes, make([]byte, lost*recordBytes))
	}

	return records, nil
}
