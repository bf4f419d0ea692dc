package ingest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// assemblyLease is how long an assembly continues, and its result stays pinned, after the last
	// call of Assemble. It outlasts the election of a leader.
	assemblyLease = 15 * time.Second
	// assemblyPoll is how long Assemble waits for the result.
	assemblyPoll = time.Second
)

// gapRetry spaces out the attempts to fill gaps, which may have to wait for a peer, or may never
// succeed.
var gapRetry = backoff.Policy{First: 2 * time.Second, Max: 10 * time.Minute}

// Backfiller fills gaps, which are retained points that the node lacks. It also runs the assemblies
// that users request, because points are added between stored ones only one at a time. It takes a
// group's work lock only to write entries, so ingestion continues meanwhile. It is safe for
// concurrent use.
type Backfiller struct {
	s       *store.Store
	groups  *group.Table
	journal *journal.Journal
	opt     Options
	turn    chan struct{} // held by the running assembly
	gaps    chan struct{} // has a buffer of one
	running sync.WaitGroup

	mu   sync.Mutex
	jobs map[assemblyKey]*assemblyJob
}

type assemblyKey struct {
	group  ident.GroupID
	number uint64
}

// assemblyJob is an assembly that a caller waits for.
type assemblyJob struct {
	lease    *time.Timer // cancels the job
	cancel   context.CancelFunc
	progress Progress // guarded by Backfiller.mu

	done   chan struct{} // closed when the following are set
	result Assembled
	err    error
}

// NewBackfiller returns a Backfiller. Of the options, it uses Peer and Decode.
func NewBackfiller(s *store.Store, groups *group.Table, j *journal.Journal, opt Options) *Backfiller {
	return &Backfiller{
		s:       s,
		groups:  groups,
		journal: j,
		opt:     opt,
		turn:    make(chan struct{}, 1),
		gaps:    make(chan struct{}, 1),
		jobs:    map[assemblyKey]*assemblyJob{},
	}
}

// Assemble starts or continues the assembly of a point of the journal. It returns the point, or nil
// and the progress after about a second. The caller must call it again within assemblyLease, or the
// assembly is canceled. The same time remains for making the cluster retain the point.
func (b *Backfiller) Assemble(ctx context.Context, g *group.Group, number uint64) (*Assembled, Progress, error) {
	key := assemblyKey{g.ID(), number}
	job := b.startOrExtend(g, key)
	if job == nil {
		return nil, Progress{}, store.ErrClosed
	}

	timer := time.NewTimer(assemblyPoll)
	defer timer.Stop()

	select {
	case <-job.done:
		if job.err != nil {
			b.end(key, job) // the next call starts again
			return nil, Progress{}, job.err
		}
		return &job.result, Progress{}, nil
	case <-ctx.Done():
		return nil, Progress{}, ctx.Err()
	case <-timer.C:
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	return nil, job.progress, nil
}

// Assembling reports whether the assembly of a point has begun, and has not been canceled.
func (b *Backfiller) Assembling(id ident.GroupID, number uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.jobs[assemblyKey{id, number}] != nil
}

// startOrExtend returns nil if the store is closed.
func (b *Backfiller) startOrExtend(g *group.Group, key assemblyKey) *assemblyJob {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.s.Ctx.Err() != nil {
		return nil
	}

	if job := b.jobs[key]; job != nil && job.lease.Stop() {
		job.lease.Reset(assemblyLease)
		return job
	}

	ctx, cancel := context.WithCancel(b.s.Ctx)
	job := &assemblyJob{cancel: cancel, done: make(chan struct{})}
	job.lease = time.AfterFunc(assemblyLease, cancel)
	b.jobs[key] = job

	work := &assembly{Backfiller: b, g: g, number: key.number, owner: ident.NewUUID()}
	work.report = func(p Progress) {
		b.mu.Lock()
		defer b.mu.Unlock()
		job.progress = p
	}

	b.running.Go(func() {
		job.result, job.err = work.run(ctx)
		close(job.done)
		<-ctx.Done()
		b.end(key, job)
		work.release()
	})

	return job
}

func (b *Backfiller) end(key assemblyKey, job *assemblyJob) {
	b.mu.Lock()
	defer b.mu.Unlock()
	job.lease.Stop()
	job.cancel()
	if b.jobs[key] == job {
		delete(b.jobs, key)
	}
}

// Cancel ends the assemblies of a group's points that match, and so lets them be forgotten at once.
// It does not block.
func (b *Backfiller) Cancel(id ident.GroupID, matches func(number uint64) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, job := range b.jobs {
		if key.group == id && matches(key.number) {
			job.cancel()
			delete(b.jobs, key)
		}
	}
}

// SignalGaps makes Run try to fill the gaps of all groups. It does not block.
func (b *Backfiller) SignalGaps() {
	select {
	case b.gaps <- struct{}{}:
	default:
	}
}

// Run fills gaps until the store is closed, and then waits for the assemblies to end.
func (b *Backfiller) Run() {
	b.s.LowerPriority()

	var retry <-chan time.Time
	var delay time.Duration
	for {
		select {
		case <-b.s.Ctx.Done():
			b.waitForJobs()
			return
		case <-b.gaps:
			delay = 0
		case <-retry:
		}

		retry = nil
		if !b.fillGaps(b.s.Ctx) {
			delay = gapRetry.Next(delay)
			retry = time.After(delay)
		}
	}
}

// waitForJobs must be called after the store's context has ended.
func (b *Backfiller) waitForJobs() {
	b.mu.Lock() // a job that has found the store open has then been counted
	clear(b.jobs)
	b.mu.Unlock()
	b.running.Wait()
}

// fillGaps reports whether it has filled all gaps.
func (b *Backfiller) fillGaps(ctx context.Context) (all bool) {
	all = true
	for _, g := range b.groups.All() {
		for _, e := range g.InGaps() {
			if ctx.Err() != nil {
				return false
			}
			err := b.fillGap(ctx, g, e)
			if err != nil && !errors.Is(err, store.ErrNoReplica) {
				b.s.Opt.Logger.Warn("replica: cannot fill a gap", "group", g.ID(), "number", e.Number, "err", err)
			}
			all = all && err == nil
		}
	}

	return all
}

// fillGap assembles the point of e from the journal, or else copies it from a peer.
func (b *Backfiller) fillGap(ctx context.Context, g *group.Group, e group.Entry) error {
	e, err := e.WithCommit()
	if err != nil {
		return err
	}

	work := &assembly{
		Backfiller: b,
		g:          g,
		number:     e.Number,
		commit:     e.Commit,
		owner:      ident.NewUUID(),
		report:     func(Progress) {},
		fallback:   backfillFromPeer,
	}

	if _, err := work.run(ctx); err != nil {
		g.Unpin(work.owner) // the next attempt removes what this one has written; a Recheck would start it without delay
		g.Schedule()
		return err
	}

	work.release()
	return nil
}

// backfillFromPeer copies the point that a could not find in the journal from another replica.
func backfillFromPeer(ctx context.Context, a *assembly) error {
	if a.next == nil {
		return nil
	}
	if a.opt.Peer == nil {
		return store.ErrNoReplica
	}

	o, err := newOverlay(a.s, a.journal, a.before)
	if err != nil {
		return err
	}
	defer o.close()

	if err := o.begin(a.commit); err != nil {
		return err
	}

	for _, v := range a.commit.Volumes {
		c := &comparison{
			to:    o,
			v:     &newVolume{id: v.Volume, size: v.Size, scheme: v.Scheme},
			peer:  a.opt.Peer,
			point: a.commit.Point(),
			log:   a.s.Opt.Logger,
		}

		if old := o.next[v.Volume].base; old != nil {
			c.v.old, c.v.oldSize = old, old.Size()
			c.since = a.before.Point.Point
		}

		if err := c.run(ctx); err != nil {
			return fmt.Errorf("copy volume %s of point %v: %w", v.Volume, c.point, err)
		}
	}

	o.finish()
	return a.insert(ctx, o, a.commit)
}
