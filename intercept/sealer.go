package intercept

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// sealer ends epochs on request, and by time and size in its own goroutine. Its lock serializes
// seals.
type sealer struct {
	log         *wal.Log
	ledger      *ledger
	stacks      *stacks
	merger      *merger
	logger      *slog.Logger
	now         func() time.Time
	interval    time.Duration
	activity    *activity
	sampleMeter func(woken bool)
	kick        chan struct{}
	done        <-chan struct{}

	span  atomic.Pointer[Span] // nil if no span was ever set
	count atomic.Uint64        // epochs since the group was opened

	sync.Mutex
	batch wal.Batch // the batch of the seal in progress
	end   ident.Seq // end of the newest sealed epoch

	roundOpen bool      // the volumes may hold part of a round; see Rounds
	moment    time.Time // time of the last point at which no round was open; zero if unknown
}

// Seal ends the current epoch and returns its last sequence number. Every write that was
// acknowledged before the call is in that epoch or an earlier one. With a name, the epoch becomes a
// named point even if it is empty. Without one, an empty epoch is not sealed, and the end of the
// previous epoch is returned. Seal returns ErrArgument for a name longer than 255 bytes, and
// ErrBusy for any name while a Span is open.
//
// While a round is open (see Rounds), Seal returns ErrRoundOpen for any name, and otherwise the end
// of the last sealed round.
func (g *Group) Seal(ctx context.Context, name string) (ident.Seq, error) {
	return g.sealer.seal(ctx, name)
}

func (s *sealer) seal(ctx context.Context, name string) (ident.Seq, error) {
	if len(name) > checkpoint.NameBytesMax || name == roundMark {
		return 0, fmt.Errorf("name of a point with %d bytes: %w", len(name), ErrArgument)
	}

	s.Lock()
	defer s.Unlock()

	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if err := s.readyLocked(name); err != nil {
		return 0, err
	}

	if since, _ := s.log.Since(); since.Records > 0 || name != "" {
		if _, err := s.sealLocked(name); err != nil {
			return 0, err
		}
	}

	// Callers wait for the result to be committed, which the part of an open round cannot be.
	if s.heldLocked() {
		return max(s.stacks.roundEnds().newest, s.ledger.committedEnd()), nil
	}
	return s.end, nil
}

// readyLocked returns an error if an epoch with this name cannot be sealed now.
func (s *sealer) readyLocked(name string) error {
	if err := s.log.Err(); err != nil {
		return deviceError(err)
	}
	if name != "" && s.currentSpan().Open() {
		return fmt.Errorf("point %q inside a span: %w", name, ErrBusy)
	}
	if name != "" && s.heldLocked() {
		return fmt.Errorf("point %q: %w", name, ErrRoundOpen)
	}
	return nil
}

// sealEmpty ends the current epoch even if nothing was written in it.
func (s *sealer) sealEmpty(ctx context.Context) error {
	s.Lock()
	defer s.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := s.sealLocked("")
	return err
}

// sealLocked ends the current epoch.
func (s *sealer) sealLocked(name string) (ident.Seq, error) {
	return s.finishLocked(s.logSeal(s.markLocked(name)))
}

// finishLocked takes the results of logSeal and makes the epoch available to the outbox.
func (s *sealer) finishLocked(ended *layer, err error) (ident.Seq, error) {
	if err != nil {
		return 0, fmt.Errorf("seal: %w", deviceError(err))
	}

	s.ledger.noteSynced()
	ended.finish()
	s.end = ended.end
	s.count.Add(1)

	s.merger.compact()
	s.stacks.notify()
	return ended.end, nil
}

// logSeal logs the end of the current epoch. On return every write of the interval is complete.
func (s *sealer) logSeal(name string, now time.Time) (*layer, error) {
	batch := &s.batch
	batch.Control = true
	batch.Records = append(batch.Records[:0], wal.Record{
		Kind:    wal.KindSeal,
		Aux:     uint64(now.UnixNano()),
		Payload: []byte(name),
	})

	// The layers change at the moment when the seal gets its sequence number. Every write therefore
	// goes to the layer of the epoch that contains its own number.
	var ended *layer
	batch.OnReserve = func(b *wal.Batch) any {
		next := newLayer(b.Last()+1, b.End, s.stacks.table.Load())
		s.stacks.Lock()
		defer s.stacks.Unlock()

		ended = s.stacks.topLocked()
		ended.began = cmp.Or(ended.began, onClock(b.Since.Began, now))
		ended.seal(b.Last(), b.End, next.before, name, now)
		s.stacks.pushLocked(next)
		return next
	}

	err := s.log.Append(batch)
	return ended, err
}

// requestSeal asks the sealer to end the current epoch now.
func (s *sealer) requestSeal() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// onLogFull frees space in a full log by sealing the current epoch and waking the destager.
func (s *sealer) onLogFull() {
	s.requestSeal()
	s.stacks.notify()
}

// run ends epochs when it is asked to, and by time while the group is in use.
func (s *sealer) run() {
	for {
		select {
		case <-s.done:
			return
		case <-s.kick:
			s.sealOrWarn()
		case <-s.activity.wake:
			s.runTimers()
		}
	}
}

// runTimers returns when the group has become idle, or is closed.
func (s *sealer) runTimers() {
	if !s.activity.used.Load() { // the wake-up was for a use that has been handled
		return
	}

	s.sampleMeter(true)

	epoch := time.Tick(s.interval)
	sample := time.Tick(meterEvery)
	for idle := 0; idle < idleSamples || s.due(); {
		select {
		case <-s.done:
			return
		case <-sample:
			s.sampleMeter(false)
			idle++
			if s.activity.used.Swap(false) {
				idle = 0
			} else if !s.due() {
				// Nothing waits to be sealed, so the timers are not needed until the next use.
				// Their ticks from the meantime are stale.
				if !s.sampleWhileIdle() {
					return
				}
				idle = 0
				skip(epoch)
				skip(sample)
			}
		case <-epoch:
			s.sealOrWarn()
		case <-s.kick:
			s.sealOrWarn()
		}
	}
}

// sampleWhileIdle takes the remaining samples of a group that has become idle, and reports whether
// the group is used again before the last one. It runs no epoch timer, and all groups sample at the
// same instant, because waking the process costs more than a sample.
func (s *sealer) sampleWhileIdle() (used bool) {
	for idle := 1; idle < idleSamples; {
		select {
		case <-s.done:
			return false
		case <-s.activity.wake:
		case <-s.kick:
			s.sealOrWarn()
		case <-time.After(meterEvery - time.Duration(time.Now().UnixNano())%meterEvery):
			s.sampleMeter(false)
			idle++
		}

		if s.activity.used.Load() || s.due() {
			return true
		}
	}

	return false
}

// skip discards a pending tick.
func skip(tick <-chan time.Time) {
	select {
	case <-tick:
	default:
	}
}

// due reports whether the open epoch has writes that the epoch timer must seal.
func (s *sealer) due() bool {
	since, _ := s.log.Since()
	return s.interval > 0 && since.Records > 0 && s.log.Err() == nil
}

func (s *sealer) sealOrWarn() {
	if _, err := s.seal(context.Background(), ""); err != nil && s.log.Err() == nil {
		s.logger.Warn("epoch not sealed; trying again", "err", err)
	}
}

// EpochInterval returns Options.EpochInterval.
func (g *Group) EpochInterval() time.Duration { return g.sealer.interval }

// Span is an interval of the log that is committed atomically: Next hands out no epoch that ends
// inside it, however long it is. While a span is open, nothing after its start is committed, and
// Seal rejects names. The zero value means no span.
type Span struct {
	After ident.Seq `json:"after"` // end of the epoch before it
	End   ident.Seq `json:"end"`   // 0 while the span is open
}

// Open reports whether the span has begun and has no end yet.
func (s Span) Open() bool { return s.After != 0 && s.End == 0 }

// splits reports whether an epoch that ends at end would commit only part of the span.
func (s Span) splits(end ident.Seq) bool { return end > s.After && (s.Open() || end < s.End) }

// committedBy reports whether nothing of the span lies after end.
func (s Span) committedBy(end ident.Seq) bool { return !s.Open() && s.End <= end }

// BeginSpan durably seals the current epoch and opens a span after it. A group has only one span,
// so the previous one must be committed.
func (g *Group) BeginSpan() (Span, error) { return g.sealer.beginSpan() }

func (s *sealer) beginSpan() (Span, error) {
	s.Lock()
	defer s.Unlock()

	after, err := s.sealLocked("")
	if err != nil {
		return Span{}, err
	}
	if err := s.log.Sync(after); err != nil {
		return Span{}, deviceError(err)
	}

	s.setSpan(Span{After: after})
	return Span{After: after}, nil
}

// SealSpan durably seals the current epoch and returns the open span with its End set. The group's
// span stays open until SetSpan is called, so that the caller can persist the result first.
func (g *Group) SealSpan(ctx context.Context) (Span, error) { return g.sealer.sealSpan(ctx) }

func (s *sealer) sealSpan(ctx context.Context) (Span, error) {
	end, err := s.seal(ctx, "")
	if err != nil {
		return Span{}, err
	}
	if err := s.log.Sync(end); err != nil {
		return Span{}, deviceError(err)
	}
	return Span{After: s.currentSpan().After, End: end}, nil
}

// SetSpan replaces the group's span. Spans are not persistent: after a restart, the owner of a span
// must set it again before the first call of Next.
func (g *Group) SetSpan(s Span) { g.sealer.setSpan(s) }

func (s *sealer) setSpan(span Span) {
	s.span.Store(&span)
	s.stacks.notify()
}

func (s *sealer) currentSpan() Span {
	if span := s.span.Load(); span != nil {
		return *span
	}
	return Span{}
}

// SealTogether seals the current epochs of several groups at the same instant, as named points with
// the same time. The points are consistent across the groups: if one includes a write, then every
// write to any of the groups that was acknowledged before that write was issued is included too. It
// returns the ends of the points, which are durable, and the longest time for which writes were
// blocked. After an error, the nonzero ends are still consistent. The errors are those of Seal.
func SealTogether(groups []*Group, name string) (ends []ident.Seq, held time.Duration, err error) {
	ends = make([]ident.Seq, len(groups))

	// The sealers are locked in a fixed order, so that concurrent calls cannot deadlock.
	ordered := slices.Compact(slices.SortedFunc(slices.Values(groups), byID))
	badName := name == "" || len(name) > checkpoint.NameBytesMax
	badGroups := len(groups) == 0 || len(ordered) < len(groups)
	if badName || badGroups {
		return ends, 0, fmt.Errorf("point %q of %d groups, %d different ones: %w",
			name, len(groups), len(ordered), ErrArgument)
	}
	if err := lockSealers(ordered, name); err != nil {
		return ends, 0, err
	}

	now := groups[0].sealer.now()
	began := time.Now()
	for _, group := range groups {
		group.log.Pause()
	}

	// All logs are paused now, which fixes the instant. Each group resumes after its own seal, so
	// that a group with a full log does not delay the others.
	errs := make([]error, len(groups))
	waits := make([]time.Duration, len(groups))
	var sealing sync.WaitGroup
	for i, group := range groups {
		sealing.Go(func() {
			ended, err := group.sealer.logSeal(name, now)
			group.log.Resume()
			waits[i] = time.Since(began)

			ends[i], errs[i] = group.sealer.finishLocked(ended, err)
			group.sealer.Unlock()
			if errs[i] != nil {
				return
			}

			// Hosts and later seals do not wait for the sync.
			errs[i] = group.log.Sync(ends[i])
		})
	}

	sealing.Wait()
	return ends, slices.Max(waits), errors.Join(errs...)
}

// lockSealers locks the sealers of all groups. If one of them cannot create a named point, it
// leaves none locked.
func lockSealers(groups []*Group, name string) error {
	for i, g := range groups {
		g.sealer.Lock()
		if err := g.sealer.readyLocked(name); err != nil {
			for _, locked := range groups[:i+1] {
				locked.sealer.Unlock()
			}
			return err
		}
	}
	return nil
}
