package gc

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/errkind"
)

// Compactor rewrites store packs that are mostly dead, that have become cold, or that are lightly
// compressed while space is short. It updates the entries of one group at a time with the group's
// work lock held, so that ingesting or forgetting a point never sees a block move. Readers take no
// lock, and look a moved block up again. Run, Round and Repack must not be called concurrently.
type Compactor struct {
	s       *store.Store
	opt     Options
	groups  *group.Table
	deleter *Deleter
	wake    chan struct{}    // has a buffer of one
	stuck   map[uint32]int64 // live block counts of packs that compaction could not empty

	postponed atomic.Pointer[time.Time] // time of the last call to Postpone; nil if there was none
}

// NewCompactor returns a Compactor that uses the options of deleter.
func NewCompactor(s *store.Store, groups *group.Table, deleter *Deleter) *Compactor {
	return &Compactor{
		s:       s,
		opt:     deleter.opt,
		groups:  groups,
		deleter: deleter,
		wake:    make(chan struct{}, 1),
		stuck:   map[uint32]int64{},
	}
}

// Signal asks the Compactor to look for work soon. It never blocks.
func (c *Compactor) Signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// fullRetry spaces out the rounds while compaction finds no free space.
var fullRetry = backoff.Policy{First: time.Second, Max: 15 * time.Second}

// Run compacts packs until the store is closed.
func (c *Compactor) Run() {
	c.s.LowerPriority()

	var again <-chan time.Time
	var nextRepack time.Time
	var retry time.Duration
	for {
		select {
		case <-c.s.Ctx.Done():
			return
		case <-c.wake:
		case <-again:
		}

		err := c.Round(c.s.Ctx)
		var repackErr error
		began, wait := time.Now(), time.Until(nextRepack)
		if wait <= 0 {
			wait, repackErr = c.Repack(c.s.Ctx)
			nextRepack = time.Now().Add(min(wait, repackPause*time.Since(began)))
		}

		if errors.Is(err, errkind.Full) { // nothing signals that space has become free
			retry = fullRetry.Next(retry)
			wait = retry
		} else {
			retry = 0
		}

		if again = nil; wait > 0 {
			again = time.After(wait)
		}
		if err = errors.Join(err, repackErr); err != nil && c.s.Ctx.Err() == nil {
			c.s.Opt.Logger.Error("replica: cannot compact store packs", "err", err)
		}
	}
}

// Round compacts every pack that is mostly dead.
func (c *Compactor) Round(ctx context.Context) error {
	return c.compactAll(ctx, c.victims(), func() bool { return true })
}

// compactAll compacts the given packs, and stops early when proceed returns false.
func (c *Compactor) compactAll(ctx context.Context, victims []uint32, proceed func() bool) error {
	if len(victims) == 0 {
		return nil
	}

	o, err := c.s.Owners()
	if err != nil {
		return err
	}

	var mu sync.Mutex // guards victims, errs and c.stuck
	var errs []error

	next := func() (no uint32) {
		mu.Lock()
		defer mu.Unlock()
		if len(victims) > 0 {
			no, victims = victims[0], victims[1:]
		}
		return no
	}

	work := func() {
		c.s.LowerPriority()

		for no := next(); no != 0; no = next() {
			began := time.Now()
			err := c.CompactPack(ctx, o, no)
			if errors.Is(err, errNoDomain) {
				continue
			}

			live, deleteErr := c.s.Index.Packs.Usage(no).Live, c.deleter.DeleteDead()
			mu.Lock()
			errs = append(errs, err, deleteErr)
			if live > 0 && !errors.Is(err, errkind.Full) {
				c.stuck[no] = live
			}
			mu.Unlock()

			if errors.Is(err, errkind.Full) { // the next round begins with the pack that needs the least space
				return
			}
			if !pause(ctx, began) || !proceed() {
				return
			}
		}
	}

	var workers sync.WaitGroup
	for range min(c.opt.Jobs, len(victims)) {
		workers.Go(work)
	}

	workers.Wait()
	return errors.Join(errs...)
}

// pause sleeps for as long as the work since began has taken, so that the pace follows the speed
// and the load of the machine. It returns false if ctx ends first.
func pause(ctx context.Context, began time.Time) bool {
	return backoff.Sleep(ctx, min(time.Since(began), pauseMax)) == nil
}

// pauseMax limits the pause after work that was blocked, for example by a full disk.
const pauseMax = 5 * time.Second

// victims lists the packs to compact, those with the fewest live blocks first.
func (c *Compactor) victims() []uint32 {
	usage := c.s.Index.Packs.Sparse()
	inherited, _ := c.s.PackStore.Inherited() // the upload empties these; a rewrite would turn their blocks into backlog
	var out []uint32
	for no, u := range usage {
		if no <= inherited || !c.s.PackStore.Closed(no) {
			continue
		}
		if live, tried := c.stuck[no]; !tried || live != u.Live {
			out = append(out, no)
		}
	}

	for no := range c.stuck {
		if c.s.Index.Packs.Usage(no).Live == 0 {
			delete(c.stuck, no)
		}
	}

	slices.SortFunc(out, func(a, b uint32) int { return int(usage[a].Live - usage[b].Live) })
	return out
}

// CompactPack moves the live blocks of a pack to another pack. It does not delete the pack.
func (c *Compactor) CompactPack(ctx context.Context, o *store.Owners, no uint32) error {
	return c.withJob(o, no, false, func(j *job) error { return j.rewrite(ctx) })
}
