package wal

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// fill appends until the log is full, and returns the last batch that fitted.
func (f *fixture) fill() (last *Batch) {
	f.t.Helper()
	for {
		b, err := f.append(1, 9000)
		switch {
		case errors.Is(err, ErrFull):
			return last
		case err != nil:
			f.t.Fatal(err)
		}
		last = b
	}
}

// standing waits until n writers are in the queue.
func (f *fixture) standing(n int) {
	f.t.Helper()
	testenv.Eventually(f.t, "the writers are queued", func() error {
		f.log.mu.Lock()
		defer f.log.mu.Unlock()
		if got := len(f.log.queue.turns); got != n {
			return fmt.Errorf("%d writers are in the queue, want %d", got, n)
		}
		return nil
	})
}

func batchOf(id byte, n int, turn *Turn, more bool) *Batch {
	return &Batch{
		Turn:    turn,
		More:    more,
		Records: []Record{{Kind: KindWrite, Volume: 1, Off: int64(id) << 20, Len: int64(n), Payload: payload(id, n)}},
	}
}

func (f *fixture) store(b *Batch) error {
	if err := f.log.Reserve(b); err != nil {
		return err
	}
	return errors.Join(f.log.Write(b), f.log.Complete(b))
}

// Waiting writers are ordered by their arrival in the queue, each with all its batches, however
// late it reserves them.
func TestQueueKeepsOrder(t *testing.T) {
	for _, full := range []bool{false, true} {
		f := newFixture(t)
		var all sync.WaitGroup
		free := f.log.Release
		if full {
			last := f.fill()
			f.log.opt.SpaceWait = time.Minute
			free = func() { f.sync(); f.log.Free(last.Records[0].Pos, last.First()) }
			all.Go(func() { _ = f.store(batchOf(1, 9000, nil, false)) })
			f.standing(1)
		} else {
			f.log.Hold()
		}

		const writers, parts = 20, 3
		turns, batches := make([]Turn, writers), make([]*Batch, 0, writers*parts)
		for i := range turns {
			f.log.Take(&turns[i])
			for part := range parts {
				batches = append(batches, batchOf(byte(i), 100, &turns[i], part < parts-1))
			}
		}

		for i := writers - 1; i >= 0; i-- { // the last comes first
			all.Go(func() {
				for _, b := range batches[i*parts:][:parts] {
					if err := f.store(b); err != nil {
						t.Error(err)
					}
				}
			})
		}

		free()
		all.Wait()

		for i := 1; i < len(batches); i++ {
			if batches[i].First() < batches[i-1].Last() {
				t.Fatalf("full %v: batch %d of writer %d came before the one before it", full, i%parts, i/parts)
			}
		}

		if f.log.queue.busy.Load() {
			t.Error("there is a queue although nobody waits")
		}
	}
}

// Every writer that waits on a full log fails after the same timeout, however many are ahead of it.
func TestQueueTimeLimit(t *testing.T) {
	f := newFixture(t)
	f.fill()
	began := time.Now()

	var all sync.WaitGroup
	const writers = 500
	for range writers {
		all.Go(func() {
			if _, err := f.append(1, 9000); !errors.Is(err, ErrFull) {
				t.Error(err)
			}
		})
	}

	all.Wait()
	if took := time.Since(began); took > writers*f.log.opt.Retry {
		t.Errorf("%d writers heard of the full log after %v", writers, took)
	}
}

// A disconnected client's queued writes are dropped. Its writes that did not have to wait are
// stored.
func TestQueueHungUp(t *testing.T) {
	f := newFixture(t)
	gone := &Turn{HungUp: func() bool { return true }}
	if err := f.store(batchOf(1, 100, gone, false)); err != nil {
		t.Errorf("nobody waits: %v", err)
	}

	f.log.Hold()
	f.log.Take(gone)
	behind := &Turn{HungUp: func() bool { return false }}
	f.log.Take(behind)
	first, second := make(chan error), make(chan error)
	go func() { first <- f.store(batchOf(2, 100, gone, false)) }()
	go func() { second <- f.store(batchOf(3, 100, behind, false)) }()
	f.log.Release()

	if err := <-first; !errors.Is(err, ErrHungUp) {
		t.Errorf("a write of a closed connection: %v", err)
	}
	if err := <-second; err != nil {
		t.Error(err)
	}

	f.sync()
	if got := string(ids(f.mustRecover(f.fs.AfterKill()))); got != "\x01\x03" {
		t.Errorf("the log holds %q", got)
	}
}

// Leaving an unused turn unblocks the writers behind it. A control record bypasses the queue.
func TestQueueLeave(t *testing.T) {
	f := newFixture(t)
	f.log.Hold()
	var first Turn
	f.log.Take(&first)

	b := &Batch{Control: true, Records: []Record{{Kind: KindSeal}}}
	if err := f.store(b); err != nil {
		t.Error(err)
	}

	f.log.Release()
	done := make(chan error)
	go func() { done <- f.store(batchOf(1, 100, nil, false)) }()
	f.standing(2)
	f.log.Leave(&first)

	if err := <-done; err != nil {
		t.Error(err)
	}
}
