package intercept

import (
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// Group is an open group. It owns the parts that the package comment lists and has no state beside them. All methods are safe for
// concurrent use; none may be called after Close.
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
	activity            *activity
	disk                *fair.User
	meter               *rateMeter

	recordMax int64 // bytes; of a write that is one record
	batchMax  int64 // bytes; of a batch in the log

	done    chan struct{}
	workers sync.WaitGroup
}

// ID names the group for its whole life.
func (g *Group) ID() ident.GroupID { return g.id }

// Err returns the latched failure, nil while the group works. After a failed write or sync of the log nothing is
// acknowledged any more; the group must be closed and opened again.
func (g *Group) Err() error { return g.log.Err() }

// Fence makes every later write, and every one that is not acknowledged yet, fail with target.ErrFenced and err.
// Reading goes on.
func (g *Group) Fence(err error) { g.log.Fail(fmt.Errorf("%w: %w", target.ErrFenced, err)) }

// SetReplication says whether sealed epochs wait for a commit (the default) or are destaged as they are. What was
// destaged without a commit can not be replicated as an epoch later.
func (g *Group) SetReplication(on bool) {
	g.ledger.replicating.Store(on)
	g.stacks.notify()
}

// Flush makes every write to any volume that was acknowledged before the call durable, in mode sync at the provider too.
func (g *Group) Flush() error { return g.durable(g.log.Watermark(), nil) }

// Close seals nothing and waits for nothing to be sent: it makes what was acknowledged durable, joins the group's
// goroutines and closes its files. Every epoch must have been released and no other call may be under way. It returns
// the latched failure, if there was one.
func (g *Group) Close() error {
	close(g.done)
	g.stacks.notify()
	g.workers.Wait()
	err := g.log.Close()
	g.closeFiles()
	g.dir.unlock()
	return err
}

// Hold makes writes to all volumes of the group wait, without an error, until Release or Fence. Every write that was or
// will be acknowledged without waiting is in the epoch that the next Seal ends. Reading and flushing go on. A hold does
// not outlive the process.
func (g *Group) Hold() { g.log.Hold() }

// Release ends a hold: the writes that wait go on.
func (g *Group) Release() { g.log.Release() }

// closeFiles closes the files of all parts but the log.
func (g *Group) closeFiles() {
	g.bases.close()
	for _, s := range *g.shadows.chain.Load() {
		s.close()
	}
	g.destager.writer.redoFiles.close()
	g.ledger.store.Close()
}
