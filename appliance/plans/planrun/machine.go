package planrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

// observeTimeout limits each question to the hypervisor whose answer only adds to the report.
const observeTimeout = 30 * time.Second

// machine takes one machine of a run through its phases.
type machine struct {
	*execution
	index int
	plan  api.PlanMachine
	name  string // of the domain
	off   bool   // it is only defined

	host     *host
	domain   hypervisor.Domain
	prepared Prepared
}

func (x *execution) machine(index int) *machine {
	records := x.runRecord.current().Machines
	var groups []string
	for _, r := range records {
		groups = append(groups, r.Group)
	}

	m := &machine{
		execution: x,
		index:     index,
		plan:      records[index].PlanMachine,
		name:      domainNames(groups)[index],
		off:       records[index].Off,
	}

	if x.kind == api.RunDrill {
		m.name = "drill-" + x.id + "-" + m.name
	}

	m.name = cmp.Or(records[index].Domain, m.name)
	return m
}

func (m *machine) current() api.RunMachine { return m.runRecord.current().Machines[m.index] }

func (m *machine) note(change func(*api.RunMachine)) {
	m.runRecord.note(func(r *api.Run) { change(&r.Machines[m.index]) })
}

func (m *machine) record(ctx context.Context, change func(*api.RunMachine)) error {
	return m.runRecord.save(ctx, func(r *api.Run) { change(&r.Machines[m.index]) })
}

// warn adds a warning to the report, once.
func (m *machine) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	m.note(func(r *api.RunMachine) {
		if !slices.Contains(r.Warnings, text) {
			r.Warnings = append(r.Warnings, text)
		}
	})
}

// failure is an error that becomes the result of a machine. Its text is the explanation. Any other
// error interrupts the run.
type failure string

func (f failure) Error() string { return string(f) }

func failed(what string, err error) error {
	if err == nil {
		return nil
	}
	return failure(fmt.Sprintf("%s: %s.", what, printable(err.Error(), maxErrorText)))
}

// run continues the machine until it has a result.
func (m *machine) run(ctx context.Context, step *barrier) error {
	arrive := step.member()
	defer arrive()

	phase := m.current().Phase
	if phase == api.MachineDone || phase == api.MachineRemoved {
		return nil
	}

	if m.plan.Serve {
		arrive()
		return m.runVolumes(ctx)
	}

	var err error
	if phase == api.MachineStarting || phase == api.MachineChecking {
		err = m.discardUnbooted(ctx)
	}

	if phase = m.current().Phase; err == nil && phase == api.MachineChecking {
		arrive()
		err = m.resume(ctx)
	} else if err == nil {
		err = m.start(ctx, phase)
		if arrive(); err == nil && !m.off {
			step.wait(ctx)
			err = m.beginChecking(ctx)
		}
	}

	if err == nil && !m.off {
		err = m.await(ctx, phase == api.MachineChecking)
	}

	explanation, isFailure := err.(failure)
	if err != nil && !isFailure {
		return err
	}

	return m.record(ctx, func(r *api.RunMachine) {
		r.Phase, r.Explanation, r.Ended = api.MachineDone, string(explanation), time.Now()
		switch {
		case isFailure:
			r.Result = api.ResultFailed
		case m.off:
			r.Result = api.ResultDefined
		case len(r.Checks) == 0:
			r.Result = api.ResultStarted
		default:
			r.Result = api.ResultPassed
		}
	})
}

// discardUnbooted ends the QEMU process that an earlier execution has started, if the machine has
// disks on NBD and has not booted. QEMU fails the first requests to an NBD server that has
// restarted, which would be those for the boot sector. The phase goes back to starting first,
// because in the phase checking a machine that is off stays off.
func (m *machine) discardUnbooted(ctx context.Context) error {
	if err := m.locate(); err != nil {
		return failed(notResumed, err)
	}
	if err := m.prepare(ctx); err != nil || !m.usesNBD() {
		return failed(notResumed, err)
	}
	if unbooted, err := m.domain.Unbooted(ctx); err != nil || !unbooted {
		return failed(notResumed, err)
	}

	if m.current().Phase != api.MachineStarting {
		if err := m.record(ctx, func(r *api.RunMachine) { r.Phase = api.MachineStarting }); err != nil {
			return err
		}
	}

	return failed(notResumed, m.domain.PowerOff(ctx))
}

const notResumed = "The run could not be resumed"

// resume takes over a machine in the phase checking, whose disks and network may have been gone for
// a while.
func (m *machine) resume(ctx context.Context) error {
	if m.kind == api.RunDrill {
		m.warn("The drill was interrupted while the machine was running, which may have caused disk and network errors in the guest.")
	} else if m.usesNBD() {
		m.warn("The %s was interrupted while the machine was running. If the guest has disk errors, power it off and repeat the command.", m.kind)
	}
	return failed(notResumed, m.adopt(ctx))
}

func (m *machine) usesNBD() bool {
	for _, d := range m.prepared.Disks {
		if d.Kind == hostconfig.NBD {
			return true
		}
	}
	return false
}

// start takes the machine from the given phase to the end of the phase starting, at which it is
// paused, or only defined.
func (m *machine) start(ctx context.Context, phase string) error {
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if phase == api.MachinePending {
		if err := m.record(ctx, func(r *api.RunMachine) {
			*r = api.RunMachine{
				PlanMachine: r.PlanMachine,
				GroupID:     r.GroupID,
				Point:       r.Point,
				Domain:      r.Domain,
				Disks:       r.Disks,
				Warnings:    r.Warnings,
				Off:         r.Off,
				PowerReason: r.PowerReason,
				Phase:       api.MachinePreparing,
			}
		}); err != nil {
			return err
		}
	}

	if err := m.locate(); err != nil {
		return failed("It could not be started", err)
	}

	offer, err := m.host.describe(ctx)
	if err != nil {
		return failed("It could not be started", err)
	}
	if err := m.prepare(ctx); err != nil {
		return failed("Its disks could not be prepared", err)
	}

	if err := m.takeOwnName(ctx); err != nil {
		return failed("It could not be started", err)
	}

	if phase != api.MachineStarting {
		if err := m.record(ctx, func(r *api.RunMachine) { r.Phase, r.Domain = api.MachineStarting, m.name }); err != nil {
			return err
		}
	}

	return failed("It could not be started", m.create(ctx, offer))
}

// takeOwnName gives a machine that has no domain yet its own name, unless the hypervisor or another
// machine of the run has that.
func (m *machine) takeOwnName(ctx context.Context) error {
	name := m.prepared.Name
	if name == "" || m.current().Domain != "" {
		return nil
	}
	for i := range m.runRecord.current().Machines {
		if m.machine(i).name == name {
			return nil
		}
	}

	own := m.host.Domain(name, m.id)
	state, err := own.State(ctx)
	if err != nil && !errors.Is(err, hypervisor.ErrForeign) {
		return err
	}

	if _, claimed := m.named.LoadOrStore(name, true); claimed || err != nil || state != hypervisor.Absent {
		m.warn("Its name %s is taken, so its domain is called %s.", name, m.name)
		return nil
	}
	m.name, m.domain = name, own
	return nil
}

func (m *machine) beginChecking(ctx context.Context) error {
	return m.record(ctx, func(r *api.RunMachine) {
		r.Phase, r.Started, r.Results = api.MachineChecking, time.Now(), nil
		for _, c := range r.Checks {
			r.Results = append(r.Results, api.CheckResult{Check: c.String()})
		}
	})
}

// locate finds the machine's hypervisor, without connecting to it.
func (m *machine) locate() (err error) {
	if m.host, err = m.hosts.get(m.plan.Hypervisor); err == nil {
		m.domain = m.host.Domain(m.name, m.id)
	}
	return err
}

func (m *machine) prepare(ctx context.Context) (err error) {
	run := m.runRecord.current()
	if m.prepared, err = m.Site.Prepare(ctx, run, run.Machines[m.index]); err != nil {
		return err
	}
	m.prepared.Definition = sized(m.prepared.Definition, m.plan)
	for _, warning := range m.prepared.Warnings {
		m.warn("%s", warning)
	}
	return nil
}

// sized returns a definition with the memory and the processors that the plan sets.
func sized(d api.MachineDefinition, plan api.PlanMachine) api.MachineDefinition {
	d.MemoryBytes, d.CPUs = cmp.Or(plan.Memory, d.MemoryBytes), cmp.Or(plan.CPUs, d.CPUs)
	return d
}

// create leaves the machine paused, unless it is already running. A machine that is off is defined
// again, because the plan may have been corrected before the run was repeated.
func (m *machine) create(ctx context.Context, offer hypervisor.Host) error {
	if !offer.KVM {
		m.warn(emulationWarning, m.host.name)
	}

	state, err := m.domain.State(ctx)
	if err != nil {
		return err
	}

	hardware := hostconfig.Machine{
		Definition:  m.prepared.Definition,
		Disks:       m.prepared.Disks,
		Emulated:    !offer.KVM,
		Reconnect:   true,
		RawFirmware: true,
	}

	if m.kind == api.RunDrill {
		// A drill must not endanger the machines that already run on the hypervisor. A recovery is
		// attempted in any case.
		if err := m.host.reserve(hardware.Definition.MemoryBytes); err != nil {
			return err
		}
		hardware.Definition.UUID = "" // the real machine may be defined on the same hypervisor
		if err := m.connectToSwitch(ctx, &hardware, state > hypervisor.Off); err != nil {
			return err
		}
	} else {
		m.connectToBridges(ctx, &hardware)
	}

	if state > hypervisor.Off && m.off {
		return errors.New("it was to stay off, but is already running; shut it down, or add --start")
	} else if state > hypervisor.Off {
		return m.domain.Create(ctx)
	}

	if err := m.awaitUnused(ctx); err != nil {
		return err
	}

	if m.prepared.Restart && state == hypervisor.Off {
		if outdated, err := m.domain.UsesClone(ctx, m.prepared.DeletedClone); err != nil {
			return err
		} else if !outdated {
			return m.createUnlessOff(ctx)
		}
	}

	return m.defineAndCreate(ctx, hardware)
}

// createUnlessOff starts the QEMU process of a defined machine. One that stays off must not start
// with its host either.
func (m *machine) createUnlessOff(ctx context.Context) error {
	if m.off {
		return m.domain.SetAutostart(ctx, false)
	}
	return m.domain.Create(ctx)
}

// releaseGrace is how long the connections of a machine that was just powered off may stay open.
const releaseGrace = 5 * time.Second

// awaitUnused returns an error if another machine keeps the disks open.
func (m *machine) awaitUnused(ctx context.Context) error {
	for giveUp := time.Now().Add(releaseGrace); m.prepared.InUse; {
		if time.Now().After(giveUp) {
			return errors.New("a machine that the plan did not start is running on its disks; " +
				"keep that one and add --skip, or shut it down and repeat the command")
		}

		if err := sleep(ctx, time.Second); err != nil {
			return err
		}
		if err := m.prepare(ctx); err != nil {
			return err
		}
	}
	return nil
}

// adopt takes over a machine that an earlier execution has created.
func (m *machine) adopt(ctx context.Context) error {
	if err := m.locate(); err != nil {
		return err
	}
	if err := m.prepare(ctx); err != nil || m.kind != api.RunDrill {
		return err
	}
	if state, err := m.domain.State(ctx); err != nil || state <= hypervisor.Off {
		return err
	}
	return m.connectToSwitch(ctx, &hostconfig.Machine{Definition: m.prepared.Definition}, true)
}

func (m *machine) takeScreenshot(ctx context.Context) {
	if m.locate() != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()

	png, err := m.domain.Screenshot(ctx)
	if err == nil {
		err = m.Store.SaveScreenshot(ctx, m.id, m.plan.Group, png)
	}

	if err != nil {
		m.warn("There is no screenshot: %s.", printable(err.Error(), maxErrorText))
		return
	}

	m.note(func(r *api.RunMachine) { r.Screenshot = true })
}

// remove removes the domain and then the clone of a drill's machine.
func (m *machine) remove(ctx context.Context, record api.RunMachine) error {
	if record.Phase == api.MachinePending || record.Phase == api.MachineRemoved {
		return nil
	}

	if record.Domain != "" {
		err := m.locate()
		if err == nil {
			err = m.domain.Remove(ctx)
		}
		if err != nil {
			return fmt.Errorf("removing domain %s: %w", record.Domain, err)
		}
	}

	if err := m.Site.Discard(ctx, m.runRecord.current(), record); err != nil {
		return fmt.Errorf("deleting the clone of %s: %w", record.Group, err)
	}
	return m.record(ctx, func(r *api.RunMachine) { r.Phase = api.MachineRemoved })
}
