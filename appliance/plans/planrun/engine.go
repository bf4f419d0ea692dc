package planrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/plans/drillnet"
)

// parallelOperations limits the machines that are being started or removed at a time.
const parallelOperations = 8

// Store keeps the records of runs.
type Store interface {
	// Save replaces the record of a run, and returns when it is durable. Calls for one run do not
	// overlap. After an error, the engine stops without further changes.
	Save(ctx context.Context, run api.Run) error
	// SaveScreenshot stores the PNG file of a machine, in place of an earlier one.
	SaveScreenshot(ctx context.Context, runID, group string, png []byte) error
}

// Site provides the disks and the hooks of the node. Its methods are called concurrently.
type Site interface {
	// Prepare returns the hardware and the disks of a machine. For a drill it creates a writable
	// clone, unless the run already has one. It is called again for a machine that is running when
	// a run resumes.
	Prepare(ctx context.Context, run api.Run, m api.RunMachine) (Prepared, error)
	// Discard deletes the clone that Prepare has created for a drill, if it exists.
	Discard(ctx context.Context, run api.Run, m api.RunMachine) error
	// Hook runs a check hook with additional environment variables, each as NAME=VALUE. It returns
	// nil if the hook exits with 0.
	Hook(ctx context.Context, name string, env []string) error
}

// Prepared is a machine whose disks are ready.
type Prepared struct {
	// Definition is the hardware at the recovery point. The engine applies the plan's memory and
	// processors.
	Definition api.MachineDefinition
	// Disks locates each volume of the definition by its name.
	Disks    map[string]hostconfig.Disk
	Warnings []string
	// Name is the machine's own name, which its domain gets if that is free. It may be empty.
	Name string

	// Read returns the content of the volume of the firmware or the TPM.
	Read func(ctx context.Context, volume string) ([]byte, error)
	// Origin identifies the state with which the disks began. A TPM keeps the machine's changes for
	// as long as it stays the same.
	Origin string

	// InUse says that a machine has the disks open. Unless that is the run's own domain, the run
	// must not start another.
	InUse bool
	// Restart says that the domain has run before. It keeps its definition, which an operator may
	// have changed, unless that refers to DeletedClone.
	Restart      bool
	DeletedClone string
}

// Engine executes runs. Different runs may execute concurrently.
type Engine struct {
	Store   Store
	Site    Site
	Volumes Volumes
	// Hypervisors are libvirt URIs, by the names that plans use.
	Hypervisors map[string]string
}

// execution is one call of Execute.
type execution struct {
	*Engine
	id, kind  string
	runRecord *runRecord
	hosts     hostSet
	network   drillnet.Switch // used only by a drill
	slots     chan struct{}   // a semaphore for parallelOperations
	named     sync.Map        // the keys are the own names that machines have claimed
}

// Execute continues a run until its state is done. A drill is kept for the requested time, and then
// cleaned up. For a run in the state cleaning, Execute only cleans up.
//
// The failure of a machine is a result in the run, and not an error. An error means that ctx has
// ended, that a record could not be saved, or that a drill could not be cleaned up. The machines
// then keep running, and Execute must be called again with the latest saved record.
func (e *Engine) Execute(ctx context.Context, run api.Run) error {
	x := &execution{
		Engine:    e,
		id:        run.ID,
		kind:      run.Kind,
		runRecord: newRunRecord(e.Store, run),
		hosts:     newHostSet(e.Hypervisors),
		slots:     make(chan struct{}, parallelOperations),
	}
	defer x.hosts.close()
	defer x.network.Close()

	if run.Kind == api.RunDrill && (run.State == api.RunRunning || run.State == api.RunKept) {
		x.reconnect(ctx)
	}

	for {
		var err error
		switch run := x.runRecord.current(); run.State {
		case api.RunRunning:
			if err = x.runSteps(ctx); err == nil {
				err = x.conclude(ctx)
			}
		case api.RunKept:
			if err = sleep(ctx, time.Until(run.KeepUntil)); err == nil {
				err = x.runRecord.save(ctx, func(r *api.Run) { r.State = api.RunCleaning })
			}
		case api.RunCleaning:
			err = x.cleanUp(ctx)
		case api.RunDone:
			return nil
		default:
			err = fmt.Errorf("run %s cannot be executed in the state %q", run.ID, run.State)
		}

		if err != nil {
			return err
		}
	}
}

func (x *execution) runSteps(ctx context.Context) error {
	machines := x.runRecord.current().Machines
	for first := 0; first < len(machines); {
		step, stepCtx := errgroup.WithContext(ctx)
		next := first
		for next < len(machines) && machines[next].Step == machines[first].Step {
			next++
		}

		together := newBarrier(next - first)
		for i := first; i < next; i++ {
			step.Go(func() error { return x.machine(i).run(stepCtx, together) })
		}

		if err := step.Wait(); err != nil {
			return err
		}
		if x.kind != api.RunFailover && slices.ContainsFunc(x.runRecord.current().Machines[first:next], failsRun) {
			break
		}

		first = next
	}

	return nil
}

func failsRun(m api.RunMachine) bool { return m.Result == api.ResultFailed && !m.Optional }

// conclude records the result of the run. The screenshots of the machines that have not failed are
// taken only now, so that they do not count against the objective, and show as much of the boot as
// possible.
func (x *execution) conclude(ctx context.Context) error {
	ended := time.Now()

	x.eachMachine(func(m *machine, record api.RunMachine) error {
		if record.Serve {
			return nil
		}
		if record.Result == api.ResultPassed || record.Result == api.ResultStarted {
			m.takeScreenshot(ctx)
		}
		if outside := m.outside(); outside != nil {
			m.note(func(r *api.RunMachine) { r.Outside = outside })
		}
		return nil
	})

	return x.runRecord.save(ctx, func(r *api.Run) {
		r.Result, r.Ended, r.State = resultOf(r.Machines), ended, api.RunDone
		if r.Kind != api.RunDrill {
			return
		}

		for i := range r.Machines {
			if m := &r.Machines[i]; m.Phase == api.MachinePending {
				m.Result, m.Explanation = api.ResultSkipped, "It was not started, because an earlier step failed."
			}
		}

		if r.State = api.RunCleaning; r.KeepSeconds > 0 {
			r.State, r.KeepUntil = api.RunKept, ended.Add(seconds(r.KeepSeconds))
		}
	})
}

func resultOf(machines []api.RunMachine) string {
	has := func(result string) bool {
		return slices.ContainsFunc(machines, func(m api.RunMachine) bool { return m.Result == result })
	}

	switch {
	case slices.ContainsFunc(machines, failsRun):
		return api.ResultFailed
	case has(api.ResultStarted):
		return api.ResultStarted
	case has(api.ResultPassed):
		return api.ResultPassed
	case has(api.ResultDefined) && !has(api.ResultFailed):
		return api.ResultStarted
	}

	return api.ResultFailed // no machine is running
}

// cleanUp removes the domains and the clones of a drill. A machine that cannot be removed does not
// hold up the others.
func (x *execution) cleanUp(ctx context.Context) error {
	if x.kind == api.RunDrill {
		if err := x.eachMachine(func(m *machine, record api.RunMachine) error { return m.remove(ctx, record) }); err != nil {
			return err
		}
	}
	return x.runRecord.save(ctx, func(r *api.Run) { r.State = api.RunDone })
}

// reconnect attaches the running machines of a resumed drill to the new switch, if they already
// have their results.
func (x *execution) reconnect(ctx context.Context) {
	x.eachMachine(func(m *machine, record api.RunMachine) error {
		if record.Phase == api.MachineDone && record.Domain != "" {
			if err := m.adopt(ctx); err != nil {
				m.warn("After the drill was interrupted, the machine could not be connected to its network again: %v.", err)
			}
		}
		return nil
	})
}

// eachMachine calls work for all machines in parallel, and returns all errors.
func (x *execution) eachMachine(work func(*machine, api.RunMachine) error) error {
	records := x.runRecord.current().Machines
	errs := make([]error, len(records))
	var all sync.WaitGroup
	for i, record := range records {
		x.slots <- struct{}{}
		all.Go(func() {
			defer func() { <-x.slots }()
			errs[i] = work(x.machine(i), record)
		})
	}

	all.Wait()
	return errors.Join(errs...)
}

// domainNames returns the name at the hypervisor for each group that does not get its own:
// GATEWAY-GROUP, with a number if that is not unique.
func domainNames(groups []string) []string {
	var names []string
	for _, group := range groups {
		base := strings.ReplaceAll(group, "/", "-")
		name := base
		for n := 2; slices.Contains(names, name); n++ {
			name = fmt.Sprintf("%s-%d", base, n)
		}
		names = append(names, name)
	}
	return names
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
