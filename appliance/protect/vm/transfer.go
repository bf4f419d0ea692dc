package vm

import (
	"context"
	"io"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// transfer is the work that a round has left on one disk. Outside unread and changed, the copy
// equals the disk as of the latest job. The work is done in steps, and a step that fails can be
// repeated.
type transfer struct {
	*protect.Disk
	round    *protect.Round
	throttle *throttle // of comparisons and checks, or nil
	tracked  string    // names the bitmap with the changes that the work lacks, until the first job

	unread  target.Range // the end of the disk, which must be compared
	reason  string       // for the comparison
	changed ranges.Set   // must be sent
}

// newTransfers begins the work on the first n disks. Neither a first copy nor a round for which the
// VM waits is throttled.
func (s *Source) newTransfers(r *protect.Round, n int) (list []*transfer) {
	for _, d := range r.Disks[:n] {
		t := &transfer{Disk: d, round: r, tracked: s.trackedSince(d.Name, d.Since), unread: target.Range{Off: d.Size}}
		if s.copied && !r.Urgent() {
			t.throttle = newThrottle()
		}
		t.addChanges(ranges.Union(d.Lost, s.baselineOf(d.Name, d.Since).changed))
		list = append(list, t)
	}
	return list
}

// compareAll starts the comparison of the whole disk, or starts it again.
func (t *transfer) compareAll(reason string) {
	t.round.Expect(t.unread.Off)
	t.unread, t.reason = target.Range{Len: t.Size}, reason
}

// addChanges adds sorted ranges that must be sent, except where the comparison will find them.
func (t *transfer) addChanges(changes ranges.Set) {
	before := t.changed.Len()
	t.changed = ranges.Union(t.changed, changes.Within(0, t.unread.Off))
	t.round.Expect(t.changed.Len() - before)
}

// phase is one kind of work on a disk. step does up to n bytes of it.
type phase struct {
	due  func(*transfer) bool
	step func(t *transfer, ctx context.Context, e export, n int64) error
}

// phases returns the work in its order. A check comes last, because it needs a copy that has all
// changes. intact returns an error unless everything that was read so far shows one moment, so that
// a broken backup is not reported as a wrong copy.
func phases(intact func(context.Context) error) []phase {
	confirmed := func(ctx context.Context, differing []target.Range) ([]target.Range, error) {
		return differing, intact(ctx)
	}
	check := func(t *transfer, ctx context.Context, e export, n int64) error {
		return t.Check(ctx, t.throttled(ctx, e), n, confirmed)
	}
	return []phase{
		{func(t *transfer) bool { return t.unread.Len > 0 }, (*transfer).compare},
		{func(t *transfer) bool { return len(t.changed) > 0 }, (*transfer).send},
		{func(t *transfer) bool { return t.Unchecked().Len > 0 }, check},
	}
}

// run does steps of n bytes until the phase is complete, the backlog is full or the next step would
// miss the deadline, but at least one.
func (p phase) run(ctx context.Context, t *transfer, e export, n int64, deadline time.Time) error {
	for p.due(t) {
		began := time.Now()
		if err := p.step(t, ctx, e, n); err != nil || time.Since(began) > time.Until(deadline) || t.round.Backlog.Full() {
			return err
		}
	}
	return nil
}

func (t *transfer) compare(ctx context.Context, e export, n int64) error {
	next := target.Range{Off: t.unread.Off, Len: min(n, t.unread.Len)}
	if err := t.CompareRange(ctx, t.throttled(ctx, e), next, t.reason); err != nil {
		return err
	}
	t.unread = target.Range{Off: next.End(), Len: t.Size - next.End()}
	if t.unread.Len == 0 {
		t.MarkCompared()
	}
	return nil
}

// longRange is the length from which a changed range is searched for holes. A guest that discards
// its free space marks most of its disk as changed.
const longRange = 4 << 20

func (t *transfer) send(ctx context.Context, e export, n int64) (err error) {
	var batch []target.Range
	var taken, end int64
	for i := 0; i < len(t.changed) && taken < n; i++ {
		r := target.Range{Off: t.changed[i].Off, Len: min(t.changed[i].Len, n-taken)}
		data := []target.Range{r}
		if r.Len >= longRange {
			if data, err = zeroHoles(ctx, t.Disk, e, r.Off, r.Len); err != nil {
				return err
			}
		}
		batch, taken, end = append(batch, data...), taken+r.Len, r.End()
	}

	if err := t.Send(ctx, e, batch); err != nil {
		return err
	}

	t.round.Expect(-taken) // Send has counted them again

	// The set may be large, so it is shortened in place.
	for len(t.changed) > 0 && t.changed[0].End() <= end {
		t.changed = t.changed[1:]
	}

	if len(t.changed) > 0 && t.changed[0].Off < end {
		t.changed[0] = target.Range{Off: end, Len: t.changed[0].End() - end}
	}
	return nil
}

func (t *transfer) throttled(ctx context.Context, e export) io.ReaderAt {
	if t.throttle == nil {
		return e
	}
	return throttledExport{e, func(read func() error) error { return t.throttle.do(ctx, read) }}
}
