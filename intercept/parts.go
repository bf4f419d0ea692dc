package intercept

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/wal"
)

// assemble creates the components of a group whose log is open. Each receives the components that it may call, all of which are
// created before it.
func (g *Group) assemble(store *checkpoint.Store, state checkpoint.State) {
	g.id = state.Group
	g.batchMax = wal.BatchBytesMax(state.SegmentBytes) - wal.PageBytes
	g.recordMax = min(recordBytesMax, g.batchMax/2/wal.PageBytes*wal.PageBytes)
	opt, logger := g.opt, g.opt.Logger.With("group", g.id)

	g.ledger = newLedger(g.log, store, state)
	g.arrivals = newArrivals(opt.FS, g.dir.path, logger)
	g.merger = &merger{bulkBytes: bulkBytesDefault(), ledger: g.ledger, stacks: g.stacks}
	g.shadows = newShadows(g.dir, g.ledger, g.stacks, state.Shadows)
	g.content = &contentReader{log: g.log, stacks: g.stacks, shadows: g.shadows}
	g.firstSyncs = &firstSyncs{dir: g.dir, log: g.log, bases: g.bases, logger: logger,
		pieceMin: opt.pieceMin, pieceMax: opt.pieceMax, learned: g.learnLayout}
	g.sealer = &sealer{log: g.log, stacks: g.stacks, merger: g.merger, logger: logger, now: opt.Now,
		interval: opt.EpochInterval, activity: g.activity, sampleMeter: g.sampleMeter, kick: make(chan struct{}, 1), done: g.done}
	g.catalog = &catalog{dir: g.dir, log: g.log, stacks: g.stacks, bases: g.bases, firstSyncs: g.firstSyncs,
		sealer: g.sealer, imageWait: opt.SpaceWait, newVolume: g.newVolume}
	g.commitWaits = &commitWaits{log: g.log, ledger: g.ledger, stacks: g.stacks, sealer: g.sealer, logger: logger,
		now: opt.Now, onDegraded: opt.OnDegraded}
	g.outbox = &outbox{log: g.log, ledger: g.ledger, stacks: g.stacks, merger: g.merger, bases: g.bases, shadows: g.shadows,
		content: g.content, firstSyncs: g.firstSyncs, sealer: g.sealer, commitWaits: g.commitWaits, meter: g.meter,
		logger: logger, now: opt.Now, done: g.done}
	g.replicationThrottle = &replicationThrottle{log: g.log, ledger: g.ledger, meter: g.meter, done: g.done}
	g.destageThrottle = &destageThrottle{used: g.log.Used}
	g.destager = &destager{log: g.log, ledger: g.ledger, stacks: g.stacks, merger: g.merger, bases: g.bases, shadows: g.shadows,
		catalog: g.catalog, arrivals: g.arrivals, throttle: g.destageThrottle,
		logger: logger, recordCost: opt.Pool.recordCost, retry: opt.retry, foreground: opt.foreground, done: g.done}
	g.destager.writer = &baseWriter{dir: g.dir, log: g.log, bases: g.bases, shadows: g.shadows, content: g.content,
		disk: g.disk, logger: logger, progress: g.destager.progress, hasSlack: g.destager.hasSlack,
		redoFiles: redoFiles{dir: g.dir}, pacer: writebackPacer{log: g.log, disk: g.disk}}
}

// logOptions returns the options for the group's log, with the callbacks that notify the components.
func (g *Group) logOptions(s *checkpoint.State) wal.Options {
	o := g.opt.forLog(g.dir.path, s, g.disk)
	o.OnFull, o.OnFail = func() { g.sealer.onLogFull() }, g.stacks.notify
	o.OnFirst, o.OnSqueeze = g.activity.note, g.stacks.notify
	o.BeforeShrink = func() error { return g.ledger.update(func(*checkpoint.State) {}) } // both checkpoint slots then have the same start
	return o
}

// learnLayout passes the location of a volume's file system metadata to its tagger.
func (g *Group) learnLayout(volume string, m *classify.Map) {
	if v, err := g.catalog.find(volume); err == nil {
		v.tagger.Learn(m)
	}
}
