package protect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target"
)

// Filter receives single chunks that differ from the copy, in address order, and returns those that
// no tracked change explains. The source must send the others whole.
type Filter func(ctx context.Context, differing []target.Range) (untracked []target.Range, err error)

// DifferenceError reports that the copy differs from the source where no change was tracked.
type DifferenceError struct{ api.RoundDifference }

func (e *DifferenceError) Error() string {
	return fmt.Sprintf("disk %s differs from its copy at offset %d, although no change was tracked there", e.Disk, e.Chunks[0].Off)
}

// Unchecked returns the range that the round has yet to check.
func (d *Disk) Unchecked() target.Range {
	done := min(d.checked.Load(), d.check.Len)
	if d.checkYields() {
		done = d.check.Len
	}
	return target.Range{Off: d.check.Off + done, Len: d.check.Len - done}
}

// checkYields reports whether the rest of the check is left to a later round. A background check
// makes some progress in each round, however short the interval is.
func (d *Disk) checkYields() bool {
	r := d.round
	if d.background {
		return r.hurried.Load() || r.awaited.Load() || d.checked.Load() > 0 && time.Now().After(r.spareUntil)
	}
	return d.check.Len < d.Size && r.hurried.Load()
}

// MarkCompared records that the round has compared the whole disk and sent what differed, which
// leaves nothing to check.
func (d *Disk) MarkCompared() { d.checked.Store(d.Size) }

// Check compares the first limit bytes of Unchecked, rounded up to whole chunks, with src. It
// writes nothing. With a nil filter, all changes up to the state of src must have been sent.
// Source.Copy must return its error, which may be a *DifferenceError. Calls for one disk must not
// overlap.
func (d *Disk) Check(ctx context.Context, src io.ReaderAt, limit int64, untracked Filter) error {
	r := d.Unchecked()
	r.Len = min(r.Len, chunks(min(limit, r.Len))*ChunkBytes)
	if d.checked.Load() == 0 && r.Len > 0 {
		d.round.Expect(d.check.Len)
	}

	for off := r.Off; off < r.End(); off += api.RoundHashesMax {
		window := target.Range{Off: off, Len: min(api.RoundHashesMax, r.End()-off)}
		differing, err := d.differing(ctx, src, window, d.Lost)
		if err == nil && len(differing) > 0 && untracked != nil {
			differing, err = untracked(ctx, differing)
		}
		if err != nil {
			return err
		}

		if len(differing) > 0 {
			found := &DifferenceError{api.RoundDifference{Disk: d.Name}}
			for _, c := range differing[:min(len(differing), reportedMax)] {
				found.Chunks = append(found.Chunks, api.Range{Off: c.Off, Len: c.Len})
			}
			d.round.difference.Store(&found.RoundDifference)
			return found
		}

		d.checked.Add(window.Len)
	}

	return nil
}

// Matches reports whether the copy equals src in a range of whole chunks. Unlike Check, it does not
// blame the copy for a difference.
func (d *Disk) Matches(ctx context.Context, src io.ReaderAt, r target.Range) (bool, error) {
	d.round.Expect(r.Len)
	differing, err := d.differing(ctx, src, r, nil)
	return len(differing) == 0, err
}

// reportedMax limits the chunks in a DifferenceError.
const reportedMax = 256

// differing returns the chunks of r that differ between src and the copy, except for those in
// ignored.
func (d *Disk) differing(ctx context.Context, src io.ReaderAt, r target.Range, ignored []target.Range) (list []target.Range, err error) {
	at := d.name
	at.Check = true

	var mu sync.Mutex
	err = d.scan(ctx, src, r, at, func(_ context.Context, p []byte, off int64, have *Hashes) error {
		for chunk := range slices.Chunk(p, ChunkBytes) {
			if !have.matches(off, chunk) && !slices.ContainsFunc(ignored, func(l target.Range) bool { return l.Off <= off && off < l.End() }) {
				mu.Lock()
				list = append(list, target.Range{Off: off, Len: int64(len(chunk))})
				mu.Unlock()
			}
			off += ChunkBytes
		}
		return nil
	})

	slices.SortFunc(list, func(a, b target.Range) int { return cmp.Compare(a.Off, b.Off) })
	return list, err
}

// checked returns the result of the checks for the seal.
func (r *Round) checked() *api.RoundChecked {
	out := new(api.RoundChecked)
	for _, d := range r.Disks {
		out.Bytes = append(out.Bytes, d.checked.Load())
	}
	return out
}
