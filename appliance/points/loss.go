package points

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	// Changes that are less than lossPause apart belong to one loss. Linux writes the parts of a file
	// to the disk up to 35 seconds apart. Only a pause of twice this length is always noticed.
	lossPause = 64 * time.Second

	// lossPauses is how many pauses the search goes back for the start of a loss. A file that has
	// changed for longer is in constant use.
	lossPauses = 15
)

// sampler reads a path in the journal.
type sampler interface {
	// sampleAt returns the sample of the point that a time selects, if that point follows h[i] and
	// precedes h[i+1]. i may be -1 or the last index. The time is the latest one that is known to select
	// the same point.
	sampleAt(ctx context.Context, h history, i int, at time.Time) (*sample, time.Time, error)
}

// lossFinder decides at which times a search reads the journal, and which version it offers.
type lossFinder struct {
	history history
	journal sampler
	report  func(api.Progress)
	probes  int64
}

// probe reads the journal at a time that follows sample i.
func (f *lossFinder) probe(ctx context.Context, i int, at time.Time, progress api.Progress) error {
	if i >= 0 && !at.After(f.history[i].until) {
		return nil
	}

	seen, until, err := f.read(ctx, i, at, progress)
	if err != nil {
		return err
	}

	f.record(i, seen, until)
	return nil
}

// read is sampler.sampleAt with a report of the progress, whose Total counts the remaining reads.
func (f *lossFinder) read(ctx context.Context, i int, at time.Time, progress api.Progress) (*sample, time.Time, error) {
	progress.What = "searching the journal"
	progress.Unit = "points"
	progress.Done = f.probes
	progress.Total += f.probes
	f.report(progress)
	f.probes++

	return f.journal.sampleAt(ctx, f.history, i, at)
}

// record adds the result of read to the history.
func (f *lossFinder) record(i int, seen *sample, until time.Time) {
	if seen != nil {
		i++
		f.history = slices.Insert(f.history, i, *seen)
	}
	if i >= 0 {
		f.history[i].until = until
	}
}

func (f *lossFinder) probeAt(ctx context.Context, at time.Time) error {
	return f.probe(ctx, f.history.at(at), at, api.Progress{Total: 1})
}

// scan reads the journal from the time since until it finds the path. It halves the longest gaps
// first, so that it finds a file the sooner the longer that has existed. After each point without
// the path, it calls next, whose error ends the scan.
//
// Such points do not enter the history, because a journal can have millions of them.
func (f *lossFinder) scan(ctx context.Context, since time.Time, note string, next func(context.Context) error) error {
	var unread []gap // newest first
	var seconds int64
	add := func(g gap) {
		if g.seconds() > 0 {
			unread = append(unread, g)
			seconds += g.seconds()
		}
	}

	for i := len(f.history) - 2; i >= 0; i-- {
		g := gapBetween(f.history[i].until, timeOf(f.history[i+1].point))
		g.first = max(g.first, since.Unix())
		add(g)
	}

	for stepsMin := int64(32); stepsMin > 0; stepsMin-- {
		gaps := unread
		unread = nil
		for _, g := range gaps {
			if g.steps() < stepsMin {
				unread = append(unread, g)
				continue
			}

			at := g.middle()
			i := f.history.at(at)
			seen, until, err := f.read(ctx, i, at, api.Progress{Total: seconds, Note: note})
			if err != nil {
				return err
			}
			if seen != nil && seen.exists() {
				f.record(i, seen, until)
				return nil
			}
			if err := next(ctx); err != nil {
				return err
			}

			// Without a sample, the journal has no point between the stored one and this time.
			seconds -= g.seconds()
			add(gap{until.Add(1).Unix(), g.last})
			if seen != nil {
				add(gap{g.first, min(timeOf(seen.point).Unix(), at.Unix()) - 1})
			}
		}
	}
	return nil
}

// narrow reads the journal until the step after the sample that choose returns is known to the second.
// It returns the index of that sample, which may be -1.
func (f *lossFinder) narrow(ctx context.Context, choose func(history) int) (int, error) {
	for {
		i := choose(f.history)
		if i < 0 || i+1 >= len(f.history) {
			return -1, nil
		}

		unread := gapBetween(f.history[i].until, timeOf(f.history[i+1].point))
		if unread.seconds() == 0 {
			return i, nil
		}
		if err := f.probe(ctx, i, unread.middle(), api.Progress{Total: unread.steps()}); err != nil {
			return -1, err
		}
	}
}

// find returns the indexes of the samples before the first and the last step of the latest loss, or -1
// for both.
func (f *lossFinder) find(ctx context.Context) (first, last int, err error) {
	// The present version may have had a predecessor that no stored point has.
	if _, err := f.narrow(ctx, history.lastStep); err != nil {
		return -1, -1, err
	}
	if last, err = f.narrow(ctx, history.lastLoss); last < 0 {
		return -1, -1, err
	}

	first, err = f.startOfLoss(ctx, f.history[last].until)
	last = f.history.lastLoss() // the index has moved
	if first > last || !f.history.isLost(first) {
		first = last
	}
	return first, last, err
}

// startOfLoss returns the index of the sample before the first step of a loss. end is the last time
// before its last step.
func (f *lossFinder) startOfLoss(ctx context.Context, end time.Time) (int, error) {
	since := end.Add(-lossPauses * lossPause)
	lastShrinking := func(h history) int { return h.lastShrinking(since, end) }

	pause, err := f.findPause(ctx, since, end, lossPause, func(history, int) bool { return true })
	if err != nil {
		return -1, err
	}
	if pause.IsZero() { // the file is in constant use
		return f.narrow(ctx, lastShrinking)
	}

	endOfPause := func(h history) int { return h.lastSame(h.at(pause)) }
	if f.history.isLost(f.history.at(pause)) {
		return f.narrow(ctx, endOfPause)
	}

	// A file that was emptied or deleted, and only later written again, was lost before the pause.
	if f.history.growsFromNothing(f.history.at(pause), f.history.at(end)+1) {
		i, err := f.narrow(ctx, func(h history) int { return h.upTo(pause).lastLoss() })
		if err != nil {
			return -1, err
		}
		if i >= 0 {
			return f.startOfLoss(ctx, slices.MinFunc([]time.Time{f.history[i].until, pause}, time.Time.Compare))
		}
	}

	// The file has changed ever since it appeared. The version that has lasted longest is the likeliest
	// to be complete.
	since = pause
	for length := lossPause / 2; length > time.Second; length /= 2 {
		if pause, err = f.findPause(ctx, since, end, length, history.isLost); err != nil {
			return -1, err
		}
		if !pause.IsZero() {
			return f.narrow(ctx, endOfPause)
		}
	}
	return f.narrow(ctx, lastShrinking)
}

// findPause goes back from end to since in steps of the given length. It returns the start of the first
// step in which the path has not changed, and whose sample is accepted, or else the zero time. The time
// before the history counts as unchanged, and has the index -1.
func (f *lossFinder) findPause(ctx context.Context, since, end time.Time, length time.Duration,
	accept func(history, int) bool) (time.Time, error) {
	for range lossPauses {
		start := end.Add(-length)
		if start.Before(since) {
			break
		}
		if err := f.probeAt(ctx, start); err != nil {
			return time.Time{}, err
		}

		i := f.history.at(start)
		isUnchanged := i < 0 || f.history.lastSame(i) >= f.history.at(end)
		if isUnchanged && accept(f.history, i) {
			return start, nil
		}
		end = start
	}
	return time.Time{}, nil
}
