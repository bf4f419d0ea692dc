package failover

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// startRetry is the time between two attempts to start a machine.
const startRetry = 30 * time.Second

// stoppedMachine describes a machine of the standby site whose domain is off.
type stoppedMachine struct {
	cause      hypervisor.StopCause
	onClone    bool
	written    bool   // a restore or a failback is writing its disks
	wasRunning bool   // according to its record
	outage     string // likewise
	watched    bool   // this node has seen the domain since its own start
}

// decide returns why the machine is down although it should run, or "", and whether the node must
// start it. libvirt's autostart fails for a machine on a clone, because the node serves its clones
// only later.
func (m stoppedMachine) decide() (outage string, start bool) {
	mayStart := m.onClone && !m.written
	stoppedWithNode := m.wasRunning && !m.watched
	switch {
	case m.cause == hypervisor.Intended:
		return "", false
	case m.cause == hypervisor.Crashed:
		return "it has crashed", false
	case m.cause == hypervisor.StartFailed:
		return cmp.Or(m.outage, "its latest start has failed"), mayStart
	case stoppedWithNode:
		return "it has not started with its host", mayStart
	}

	return m.outage, false
}

// autostarter starts the machines on this node's clones with their host. Only the goroutine of
// Watch uses it.
type autostarter struct {
	coordinator *Coordinator
	attempts    map[ident.GroupID]time.Time // the latest start, or zero, for each machine whose domain was seen
}

// visit sets the outage of the live place in next, and starts its domain on h if that is due. old
// is the cluster's record.
func (a autostarter) visit(ctx context.Context, h *hypervisor.Hypervisor, id ident.GroupID, old, next *rpc.MachineRecord) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	live := next.Live
	domain := h.Domain(live.Domain, live.Run)

	attempt, watched := a.attempts[id]
	m := stoppedMachine{
		written:    old.GetWriter() != nil,
		wasRunning: old.GetLive().GetRunning(),
		outage:     live.Outage,
		watched:    watched,
	}

	if !live.Running {
		m.cause, _ = domain.StopCause(ctx) // a domain that was undefined need not run
	}
	if m.cause != hypervisor.Intended {
		m.onClone, _ = domain.UsesClone(ctx, live.Clone) // the outage is reported in any case
	}

	outage, start := m.decide()
	live.Outage = outage
	a.attempts[id] = attempt

	if !start || time.Since(attempt) < startRetry || !a.isCurrent(ctx, id, old) {
		return
	}

	a.attempts[id] = time.Now()
	if err := domain.Start(ctx); err != nil {
		live.Outage = fmt.Sprintf("it cannot be started: %.300s", strings.ToValidUTF8(strings.Join(strings.Fields(err.Error()), " "), ""))
		return
	}

	live.Running, live.Outage = true, ""
	a.coordinator.proc.Event("info", "machine.started", "machine "+next.Name+" was started, because this node serves its disks again")
}

// isCurrent asks the leader whether a cached record still has the live place. The machine may have
// moved while this node was down.
func (a autostarter) isCurrent(ctx context.Context, id ident.GroupID, cached *rpc.MachineRecord) bool {
	m, err := a.coordinator.cluster.ChangeMachine(ctx, id, func(*rpc.MachineRecord) error { return nil })
	return err == nil && m.GetLive().GetSince() == cached.GetLive().GetSince() && m.GetWriter() == nil
}
