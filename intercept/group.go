package intercept

import (
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// Group is an open group of volumes. All its state is in the components that the package comment lists. Its methods are safe
// for concurrent use, and none may be called after Close.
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

	recordMax int64 // largest write that is logged as one record, in bytes
	batchMax  int64 // largest batch in the log, in bytes

	done    chan struct{}
	workers sync.WaitGroup
}

// ID returns the group's permanent identifier.
func (g *Group) ID() ident.GroupID { return g.id }

// Err returns the error that has failed the group, or nil. After a failed write or sync of the log, the group acknowledges no
// more writes and must be closed and reopened.
func (g *Group) Err() error { return g.log.Err() }

// Fence makes all unacknowledged and future writes fail with an error that wraps target.ErrFenced and err. Reads continue to
// work.
func (g *Group) Fence(err error) { g.log.Fail(fmt.Errorf("%w: %w", target.ErrFenced, err)) }

// SetReplication sets whether sealed epochs wait for a commit before they are destaged, which is the default. Data that was
// destaged without a commit cannot later be replicated as the original epoch.
func (g *Group) SetReplication(on bool) {
	g.ledger.replicating.Store(on)
	g.stacks.notify()
}

// Flush makes all previously acknowledged writes to the group's volumes durable. In sync mode it also waits for their commit.
func (g *Group) Flush() error { return g.durable(g.log.Watermark(), nil) }

// Close makes acknowledged writes durable, stops the group's goroutines and closes its files. It does not seal the current
// epoch or wait for replication. All epochs must have been released, and no other call may be in progress. If the group has
// failed, Close returns that error.
func (g *Group) Close() error {
	close(g.done)
	g.stacks.notify()
	g.workers.Wait()
	err := g.log.Close()
	g.closeFiles()
	g.dir.unlock()
	return err
}

// Hold blocks writes to all volumes of the group until Release or Fence is called. Every write that is not blocked is included
// in the epoch that the next Seal ends. Reads and flushes continue. A hold does not survive a restart.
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
