package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/gate"
)

// gateway opens, makes, deletes and closes groups, and owns what they share. It alone changes the set, and the states of its entries.
type gateway struct {
	shared  *common
	proc    *process
	cluster *cluster
	groups  *groupSet

	life     context.Context // ends when the gateway stops
	endLife  context.CancelFunc
	entering sync.Mutex     // from the look at life until working counts
	working  sync.WaitGroup // on entries in state opening
}

// newGateway returns a gateway that has no groups until Start, and makes it the owner of the groups that use shared.
func newGateway(groups *groupSet, shared *common) *gateway {
	gw := &gateway{shared: shared, proc: shared.proc, cluster: shared.cluster, groups: groups}
	shared.owner = gw
	return gw
}

// sideBySide is how many groups are opened or closed at a time: that is mostly waiting for the disk.
const sideBySide = 16

// start opens the groups. One that can not be opened keeps no other from its hosts; without any the start fails.
func (gw *gateway) start(ctx context.Context) error {
	if err := gw.shared.open(); err != nil {
		return err
	}
	lostMemory, err := gw.shared.noteBoot()
	if err != nil {
		return err
	}
	gw.life, gw.endLife = context.WithCancel(context.Background())
	gw.proc.closing.add("groups", gw.close)
	if err := gw.loadEntries(); err != nil {
		return err
	}
	var now, later []*groupEntry
	for _, entry := range gw.groups.all() {
		if f := entry.record.get(); f.Act == actRestore && f.Deleted == nil && len(gw.groups.all()) > 1 { // which takes hours, or waits for the cluster
			later = append(later, entry)
		} else if entry.current().err == nil {
			now = append(now, entry)
		}
	}
	if err := gw.open(ctx, now...); err != nil && (len(gw.groups.serving())+len(later) == 0 || ctx.Err() != nil) {
		return err
	}
	for _, entry := range later {
		gw.working.Go(func() { _ = gw.open(gw.life, entry) }) // the entry tells of a failure
	}
	if lostMemory {
		gw.each((*group).tellLost)
	}
	gw.cluster.onLook(func() { gw.each(updateForecast) })
	gw.proc.closing.every("limits of the link", limitTick, func(context.Context) { gw.each((*group).applyLimitSchedule) })
	gw.proc.closing.every("sending of access rules", clusterPoll, func(ctx context.Context) { gw.each(func(g *group) { g.accessSender.spread(ctx) }) })
	gw.proc.closing.every("finishing of moves", clusterPoll, newMover(gw.groups).finishAll)
	return gw.knownVolumes()
}

func (gw *gateway) each(f func(*group)) {
	for _, g := range gw.groups.serving() {
		f(g)
	}
}

// open takes entries from state opening to serving or failed. All are recovered before the first starts, so that it is known where
// each volume is before one is made.
func (gw *gateway) open(ctx context.Context, entries ...*groupEntry) error {
	groups, errs := make([]*group, len(entries)), make([]error, len(entries))
	inParallel(len(entries), func(i int) {
		entry := entries[i]
		if errs[i] = restoreIfDecided(ctx, entry.home, entry.report); errs[i] == nil {
			groups[i], errs[i] = recoverGroup(entry.home, entry.current().opened)
		}
	})
	gw.recoverMoves(groups)
	gw.makeConfiguredVolumes(groups, errs)
	inParallel(len(entries), func(i int) {
		g := groups[i]
		if errs[i] == nil {
			g.gate.Watch(func() []gate.Op { return gw.groups.unfinishedMoves(g) })
			errs[i] = g.start(ctx, resumeMigration, resumeFailback)
		}
		if errs[i] == nil {
			entries[i].serve(g)
			return
		}
		if g != nil {
			errs[i] = errors.Join(errs[i], g.close())
		}
		entries[i].setFailed(errs[i])
		errs[i] = fmt.Errorf("group %s: %w", entries[i].name, errs[i])
	})
	return errors.Join(errs...)
}

func inParallel(n int, f func(i int)) {
	var running sync.WaitGroup
	turns := make(chan struct{}, sideBySide)
	for i := range n {
		turns <- struct{}{}
		running.Go(func() {
			f(i)
			<-turns
		})
	}
	running.Wait()
}

// enter counts work on an entry until working.Done; false when the gateway stops.
func (gw *gateway) enter() bool {
	gw.entering.Lock()
	defer gw.entering.Unlock()
	if gw.life.Err() != nil {
		return false
	}
	gw.working.Add(1)
	return true
}

// reopen has a group closed and opened again, which carries out what its record says. From its return no call finds g.
func (gw *gateway) reopen(g *group) {
	entry := gw.groups.named(g.name)
	for gw.life.Err() == nil {
		st := entry.current()
		if st.err != nil || !st.opened.Equal(g.opened) {
			return
		}
		if st.group == g && gw.proc.up() == nil {
			defer gw.groups.beginChange()()
			gw.reopenLocked(entry, st)
			return
		}
		time.Sleep(hookPoll) // a failback that goes on after a restart may be through before the start is
	}
}

// reopenLocked does nothing if the entry has left the state was, or the gateway stops: the next opening reads the record anyway.
func (gw *gateway) reopenLocked(entry *groupEntry, was *entryState) {
	if !gw.enter() {
		return
	}
	if !entry.begin(was, "the group is opened anew") {
		gw.working.Done()
		return
	}
	go func() {
		defer gw.working.Done()
		if g := was.group; g != nil {
			if err := g.stop("is opened anew with its group"); err != nil {
				g.event("warning", "group.closed", fmt.Sprintf("group %s was not closed in order, and its log is recovered: %v", g.name, err))
			}
		}
		_ = gw.open(gw.life, entry) // the entry tells of a failure
	}()
}

func (gw *gateway) serves(group string) bool {
	_, err := gw.groups.find(group)
	return err == nil
}

func (gw *gateway) volumeAt(d config.Disk) string { return gw.groups.volumeAt(d) }

// finish returns when no entry changes its state any more, and end was called for each group that serves.
func (gw *gateway) finish(end func(*group) error) error {
	gw.entering.Lock()
	gw.endLife()
	gw.entering.Unlock()
	gw.working.Wait()
	groups := gw.groups.serving()
	errs := make([]error, len(groups))
	inParallel(len(groups), func(i int) {
		if err := end(groups[i]); err != nil {
			errs[i] = fmt.Errorf("group %s: %w", groups[i].name, err)
		}
	})
	return errors.Join(errs...)
}

// release comes before the frontends close, which would wait for their hosts.
func (gw *gateway) release() error { return gw.finish((*group).release) }

func (gw *gateway) close() error { return gw.finish((*group).close) }
