package intercept

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// Group is an open group of volumes. All its state is in the components that the package comment
// lists. Its methods are safe for concurrent use, and none may be called after Close.
type Group struct {
	opt Options
	id  ident.GroupID

	dir                 *groupDir
	log                 *wal.Log
	ledger              *ledger
	stacks              *stacks
	merger              *merger
	bases               *bases
	shadows             *shadows
	content             *contentReader
	firstSyncs          *firstSyncs
	sealer              *sealer
	catalog             *catalog
	commitWaits         *commitWaits
	outbox              *outbox
	destager            *destager
	replicationThrottle *replicationThrottle
	arrivals            *arrivals
	destageThrottle     *destageThrottle
	floodThrottle       *floodThrottle
	burstPacer          burstPacer
	activity            *activity
	disk                *fair.User
	meter               *rateMeter
	fetcher             fetcher
	wanted              *damageLog // the blocks that replication needs from the machine again

	recordMax int64 // largest write that is logged as one record, in bytes
	batchMax  int64 // largest batch in the log, in bytes

	outdated atomic.Bool // see MarkOutdated

	done    chan struct{}
	workers sync.WaitGroup
}

// ID returns the group's permanent identifier.
func (g *Group) ID() ident.GroupID { return g.id }

// Err returns the error that has failed the group, or nil. After a failed write or sync of the log,
// the group acknowledges no more writes and must be closed and reopened.
func (g *Group) Err() error { return g.log.Err() }

// Fence makes all unacknowledged and future writes fail with an error that wraps target.ErrFenced
// and err. Reads continue to work.
func (g *Group) Fence(err error) { g.log.Fail(fmt.Errorf("%w: %w", target.ErrFenced, err)) }

// MarkOutdated makes reads through the Handles of a fenced group fail too, because newer content
// may exist elsewhere. The volumes themselves stay readable. The mark lasts until the group is
// closed.
func (g *Group) MarkOutdated() { g.outdated.Store(true) }

// SetReplication sets whether sealed epochs wait for a commit before they are destaged, which is
// the default. Data that was destaged without a commit cannot later be replicated as the original
// epoch.
func (g *Group) SetReplication(on bool) {
	g.ledger.replicating.Store(on)
	g.stacks.notify()
}

// Flush makes all previously acknowledged writes to the group's volumes durable. In sync mode it
// also waits for their commit.
func (g *Group) Flush() error { return g.durable(nil, g.log.Watermark(), nil) }

// Close makes acknowledged writes durable, stops the group's goroutines and closes its files. It
// does not seal the current epoch or wait for replication. All epochs must have been released, and
// no other call may be in progress. If the group has failed, Close returns that error.
func (g *Group) Close() error {
	close(g.done)
	g.stacks.notify()
	g.workers.Wait()
	err := g.log.Close()
	g.ledger.noteSynced()
	g.closeFiles()
	g.dir.unlock()
	return err
}

// Hold blocks writes to all volumes of the group until Release or Fence is called. Every write that
// is not blocked is included in the epoch that the next Seal ends. Reads and flushes continue. A
// hold does not survive a restart.
func (g *Group) Hold() { g.log.Hold() }

// Release ends a hold and lets the blocked writes continue.
func (g *Group) Release() { g.log.Release() }

// closeFiles closes the files of all components except the log.
func (g *Group) closeFiles() {
	g.bases.close()
	for _, s := range *g.shadows.chain.Load() {
		s.close()
	}
	g.destager.writer.redoFiles.close()
	g.ledger.store.Close()
}

// assemble creates the components of a group whose log is open. Each receives the components that
// it may call, all of which are created before it.
func (g *Group) assemble(store *checkpoint.Store, state checkpoint.State) {
	g.id = state.Group
	g.batchMax = wal.BatchBytesMax(state.SegmentBytes) - wal.PageBytes
	g.recordMax = min(recordBytesMax, g.batchMax/2/wal.PageBytes*wal.PageBytes)
	opt, logger := g.opt, g.opt.Logger.With("group", g.id)

	g.ledger = newLedger(g.log, store, state, g.dir.hashings, g.listFiles)
	g.arrivals = newArrivals(opt.FS, g.dir.path, logger)
	g.merger = &merger{bulkBytes: bulkBytesDefault(), ledger: g.ledger, stacks: g.stacks}

	g.firstSyncs = &firstSyncs{
		dir:      g.dir,
		log:      g.log,
		bases:    g.bases,
		logger:   logger,
		pieceMin: opt.pieceMin,
		pieceMax: opt.pieceMax,
		learned:  g.learnLayout,
	}

	g.shadows = newShadows(g.dir, g.ledger, g.stacks, g.firstSyncs, state.Shadows)
	g.content = &contentReader{log: g.log, stacks: g.stacks, shadows: g.shadows}

	g.sealer = &sealer{
		log:         g.log,
		ledger:      g.ledger,
		stacks:      g.stacks,
		merger:      g.merger,
		logger:      logger,
		now:         opt.Now,
		interval:    opt.EpochInterval,
		activity:    g.activity,
		sampleMeter: g.sampleMeter,
		kick:        make(chan struct{}, 1),
		done:        g.done,
	}

	g.catalog = &catalog{
		dir:        g.dir,
		log:        g.log,
		ledger:     g.ledger,
		stacks:     g.stacks,
		bases:      g.bases,
		firstSyncs: g.firstSyncs,
		sealer:     g.sealer,
		burst:      &g.burstPacer,
		imageWait:  opt.SpaceWait,
		newVolume:  g.newVolume,
	}

	g.commitWaits = &commitWaits{
		log:        g.log,
		ledger:     g.ledger,
		stacks:     g.stacks,
		sealer:     g.sealer,
		logger:     logger,
		now:        opt.Now,
		onDegraded: opt.OnDegraded,
	}

	g.outbox = &outbox{
		log:         g.log,
		ledger:      g.ledger,
		stacks:      g.stacks,
		merger:      g.merger,
		bases:       g.bases,
		shadows:     g.shadows,
		content:     g.content,
		firstSyncs:  g.firstSyncs,
		sealer:      g.sealer,
		commitWaits: g.commitWaits,
		arrivals:    g.arrivals,
		resume:      newResumeFile(opt.FS, g.dir.path),
		openedAt:    g.log.Watermark(),
		meter:       g.meter,
		logger:      logger,
		now:         opt.Now,
		done:        g.done,
	}

	g.replicationThrottle = &replicationThrottle{log: g.log, ledger: g.ledger, meter: g.meter, done: g.done}
	g.floodThrottle = &floodThrottle{log: g.log}
	g.destageThrottle = &destageThrottle{used: g.log.Used}

	g.destager = &destager{
		log:        g.log,
		ledger:     g.ledger,
		stacks:     g.stacks,
		merger:     g.merger,
		bases:      g.bases,
		shadows:    g.shadows,
		catalog:    g.catalog,
		arrivals:   g.arrivals,
		throttle:   g.destageThrottle,
		batchTime:  min(batchEpochs*opt.EpochInterval, batchTimeMax),
		burst:      &g.burstPacer,
		logger:     logger,
		recordCost: opt.Pool.recordCost,
		retry:      opt.retry,
		foreground: opt.foreground,
		done:       g.done,
	}

	g.destager.writer = &baseWriter{
		dir:       g.dir,
		log:       g.log,
		bases:     g.bases,
		shadows:   g.shadows,
		content:   g.content,
		limits:    newSpaceLimits(opt),
		disk:      g.disk,
		logger:    logger,
		progress:  g.destager.progress,
		hasSlack:  g.destager.hasSlack,
		redoFiles: redoFiles{dir: g.dir},
		pacer:     writebackPacer{log: g.log, disk: g.disk},
	}
}

// logOptions returns the options for the group's log, with the callbacks that notify the
// components.
func (g *Group) logOptions(s *checkpoint.State) wal.Options {
	o := g.opt.forLog(g.dir.path, s, g.disk)
	o.OnFull, o.OnFail = func() { g.sealer.onLogFull() }, g.stacks.notify
	o.OnFirst, o.OnSqueeze = g.activity.note, g.stacks.notify
	o.BeforeShrink = func() error { return g.ledger.refresh() } // both checkpoint slots then have the same start
	return o
}

// learnLayout passes the location of a volume's file system metadata to its tagger.
func (g *Group) learnLayout(volume string, m *classify.Map) {
	if v, err := g.catalog.find(volume); err == nil {
		v.tagger.SetMap(m)
	}
}
