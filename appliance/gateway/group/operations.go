package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// Operation is the state that a kind of long operation keeps for one open group, such as its
// migration.
type Operation interface {
	// Describe adds the operation's state to the group's status.
	Describe(*api.Group)
	// Stop ends the operation for this process, after the group's gate is closed. It may be called
	// more than once.
	Stop() error
}

// Attach adds an operation to a group that is being started.
func (g *Group) Attach(name string, op Operation) {
	g.operations = append(g.operations, op)
	g.closing.Add(name, op.Stop)
}

// waiter is an Operation that can wait in the background while its group is read-only.
type waiter interface {
	// Waiting returns the cause of the wait as an api.Obstacle, or "".
	Waiting() string
}

// OperationOf returns the operation of type T, which must have been attached to g.
func OperationOf[T Operation](g *Group) T {
	for _, op := range g.operations {
		if found, ok := op.(T); ok {
			return found
		}
	}
	panic(fmt.Sprintf("group %s has no operation of type %T", g.Name, *new(T)))
}

// unfinished reports to the gate the operations that the group's record and its reverter show to be
// in progress.
func (g *Group) unfinished() (ops []gate.Op) {
	f := g.Record.Get()
	if f.Failback != nil {
		ops = append(ops, gate.Op{Kind: gate.Failback})
	}
	if f.Act != ActNone {
		ops = append(ops, gate.Op{Kind: gate.PendingDecision})
	}

	// A read-only group cannot finish a revert, and must remain deletable.
	if g.Reverter.Busy() && g.Diverged.Get() == nil {
		ops = append(ops, gate.Op{Kind: gate.UnfinishedRevert})
	}
	return ops
}

// CheckReplicating returns an error unless the group is writable and its writes are being
// replicated.
func (g *Group) CheckReplicating() error {
	if g.Shipper == nil {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}
	if err := g.Diverged.Get(); err != nil {
		return g.readOnlyError(err)
	}
	return g.CheckCommitting()
}

// CutoverRunning reports whether a cutover is running.
func (g *Group) CutoverRunning() bool {
	_, running := g.Gate.Running("", gate.Cutover)
	return running
}

// Destination is the place to which a cutover has moved a group.
type Destination struct {
	Node     string // the node that has the disks; empty for a handover
	Handover bool
}

// SetCutoverDone records the destination of the group's latest migration, or nil unless that has
// finished its cutover.
func (g *Group) SetCutoverDone(to *Destination) { g.cutoverTo.Store(to) }

// SetMigrationClosed records whether an operator has closed the group's latest migration.
func (g *Group) SetMigrationClosed(closed bool) { g.migrationClosed.Store(closed) }

// Moved reports whether the group was cut over and nothing has been decided since. A cutover that
// is still running after its point of no return counts, because an instant cutover runs until its
// disks are filled. One that has stopped there needs an operator, and does not count.
func (g *Group) Moved() bool {
	return errors.Is(g.Diverged.Get(), ErrMoved) && (g.CutoverRunning() || g.cutoverTo.Load() != nil)
}

// RegroupDestination returns the group that a volume is moving to, or "" if no move of it is running.
func (g *Group) RegroupDestination(volume string) string {
	op, _ := g.Gate.Running(volume, gate.Regroup, gate.FinishRegroup)
	return op.Target
}

// LeftCopy is the copy of a volume that remains in its former group until the move is finished.
type LeftCopy struct {
	intercept.HiddenVolume
	In *Group
}

// LeftCopies lists the copies that moved volumes have left in the group. A read-only group lists
// none, because its copies wait for the operator's decision.
func (g *Group) LeftCopies() (list []LeftCopy) {
	for _, h := range g.Path.HiddenVolumes() {
		if h.Left && g.Path.Err() == nil {
			list = append(list, LeftCopy{h, g})
		}
	}
	return list
}

// LeftCopies lists the copies that moved volumes have left in all serving groups.
func (s *Set) LeftCopies() (list []LeftCopy) {
	for _, g := range s.Serving() {
		list = append(list, g.LeftCopies()...)
	}
	return list
}

// LeftCopyOf returns the copy that the volume with the given name or UUID has left in a former
// group, or nil.
func (s *Set) LeftCopyOf(volume string) *LeftCopy {
	for _, c := range s.LeftCopies() {
		if c.Name == volume || isUUID(volume, c.ID.UUID) {
			return &c
		}
	}
	return nil
}

// strandedError returns the error for a volume of which only this old copy can be found.
func (c *LeftCopy) strandedError() error {
	return api.WithAdvice(fmt.Errorf("%w: volume %s has left group %s, and the group that it moved to is damaged or gone", api.ErrUnavailable, c.Name, c.In.Name),
		api.Step("repair or restore that group; if the volume is not in it, return to the content from before the move with",
			"weir volume move "+shell.Word(c.Name)+" --group "+shell.Word(c.In.Name)))
}

// AwaitDisksReassigned waits until the standby disks of a moved volume belong to its new group.
func (s *Set) AwaitDisksReassigned(ctx context.Context, v *intercept.Volume) error {
	for s.LeftCopyOf(v.ID().String()) != nil {
		if backoff.Sleep(ctx, RegroupPoll) != nil {
			return apierr.Timeout(ctx, "the move of volume "+v.Name()+" is not finished")
		}
	}
	return nil
}

// UnfinishedRegroupings reports to the gate of g the moves into and out of g whose old copy has not been
// dropped yet.
func (s *Set) UnfinishedRegroupings(g *Group) (ops []gate.Op) {
	for _, c := range s.LeftCopies() {
		if c.In == g {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedRegroupOut, Subject: c.Name})
		} else if VolumeIn(g.Path, c.ID.String()) != nil {
			ops = append(ops, gate.Op{Kind: gate.UnfinishedRegroupIn, Subject: c.Name})
		}
	}
	return ops
}

// RegroupPoll is the interval between checks of whether a move has finished.
const RegroupPoll = 20 * time.Millisecond
