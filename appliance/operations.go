package appliance

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
)

// operation is the state that a kind of long operation keeps for one open group, such as its migration.
type operation interface {
	// describe adds the operation's state to the group's status.
	describe(*api.Group)
	// stop ends the operation for this process, after the group's gate is closed. It may be called more than once.
	stop() error
}

// attach adds an operation to a group that is being started.
func (g *group) attach(name string, op operation) {
	g.operations = append(g.operations, op)
	g.closing.add(name, op.stop)
}

// operationOf returns the operation of type T, which must have been attached to g.
func operationOf[T operation](g *group) T {
	for _, op := range g.operations {
		if found, ok := op.(T); ok {
			return found
		}
	}
	panic(fmt.Sprintf("group %s has no operation of type %T", g.name, *new(T)))
}

// unfinished reports to the gate the operations that the group's record and its reverter show to be in progress.
func (g *group) unfinished() (ops []gate.Op) {
	f := g.record.get()
	if f.Failback != nil {
		ops = append(ops, gate.Op{Kind: gate.Failback})
	}
	if f.Act != actNone {
		ops = append(ops, gate.Op{Kind: gate.PendingDecision})
	}
	// A read-only group cannot finish a revert, and must remain deletable.
	if g.reverter.Busy() && g.parted.get() == nil {
		ops = append(ops, gate.Op{Kind: gate.UnfinishedRevert})
	}
	return ops
}

// following returns an error unless the group is writable and its writes are being replicated.
func (g *group) following() error {
	if g.shipper == nil {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}
	if err := g.parted.get(); err != nil {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "%s", advicePart(g.name, err))
	}
	return g.stuck()
}

// cuttingOver reports whether a cutover is running.
func (g *group) cuttingOver() bool {
	_, running := g.gate.Running("", gate.Cutover)
	return running
}

// setCutoverDone records whether the group's latest migration has finished its cutover.
func (g *group) setCutoverDone(done bool) { g.cutoverDone.Store(done) }

// moved reports whether the group was cut over and nothing has been decided since. A cutover that is still running after its point
// of no return counts, because an instant cutover runs until its disks are filled. One that has stopped there needs an operator,
// and does not count.
func (g *group) moved() bool {
	return errors.Is(g.parted.get(), errMoved) && (g.cuttingOver() || g.cutoverDone.Load())
}

// destination returns the group that a volume is moving to, or "" if no move of it is running.
func (g *group) destination(volume string) string {
	op, _ := g.gate.Running(volume, gate.Move, gate.FinishMove)
	return op.Target
}
