package intercept

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
)

// sealer ends epochs on request, and by time and size in its own goroutine. Its lock serializes seals.
type sealer struct {
	log         *wal.Log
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
}

// Seal ends the current epoch and returns its last sequence number. Every write that was acknowledged before the call is in
// that epoch or an earlier one. With a name, the epoch becomes a named point even if it is empty. Without one, an empty epoch
// is not sealed, and the end of the previous epoch is returned. Seal returns ErrArgument for a name longer than 255 bytes, and
// ErrBusy for any name while a Span is open.
func (g *Group) Seal(ctx context.Context, name string) (ident.Seq, error) {
	return g.sealer.seal(ctx, name)
}

func (s *sealer) seal(ctx context.Context, name string) (ident.Seq, error) {
	if len(name) > checkpoint.NameBytesMax {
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
	since, _ := s.log.Since()
	if since.Records == 0 && name == "" {
		return s.end, nil
	}
	return s.sealLocked(name)
}

// readyLocked returns an error if an epoch with this name cannot be sealed now.
func (s *sealer) readyLocked(name string) error {
	if err := s.log.Err(); err != nil {
		return deviceError(err)
	}
	if name != "" && s.currentSpan().Open() {
		return fmt.Errorf("point %q inside a span: %w", name, ErrBusy)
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
	return s.finishLocked(s.logSeal(name, s.now()))
}

// finishLocked takes the results of logSeal and makes the epoch available to the outbox.
func (s *sealer) finishLocked(ended *layer, err error) (ident.Seq, error) {
	if err != nil {
		return 0, fmt.Errorf("seal: %w", deviceError(err))
	}
	ended.finish()
	s.end = ended.end
	s.count.Add(1)
	s.merger.compact()
	s.stacks.notify()
	return ended.end, nil
}

// logSeal logs the end of the current epoch. On return every write of the interval is complete.
func (s *sealer) logSeal(name string, now time.Time) (*layer, error) {
	b := &s.batch
	b.Control = true
	b.Records = append(b.Records[:0], wal.Record{Kind: wal.KindSeal, Aux: uint64(now.UnixNano()), Payload: []byte(name)})
	var ended *layer
	b.OnReserve = func(b *wal.Batch) any {
		next := newLayer(b.Last()+1, b.End, s.stacks.table.Load())
		s.stacks.Lock()
		defer s.stacks.Unlock()
		ended = s.stacks.topLocked()
		ended.began = cmp.Or(ended.began, onClock(b.Since.Began, now))
		ended.seal(b.Last(), b.End, next.before, name, now)
		s.stacks.pushLocked(next)
		return next
	}
	err := s.log.Append(b)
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
	epoch, sample := time.Tick(s.interval), time.Tick(meterEvery)
	for idle := 0; idle < idleSamples || s.due(); {
		select {
		case <-s.done:
			return
		case <-sample:
			s.sampleMeter(false)
			if idle++; s.activity.used.Swap(false) {
				idle = 0
			} else if !s.due() {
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

// sampleWhileIdle takes the remaining samples of a group that has become idle, and reports whether the group is used again
// before the last one. It runs no epoch timer, and all groups sample at the same instant, because waking the process costs more
// than a sample.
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
		s.logger.Warn("epoch not sealed; trying again", "reason", err)
	}
}
