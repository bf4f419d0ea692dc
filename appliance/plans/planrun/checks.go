package planrun

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/appliance/plans/drillnet"
)

const (
	// The pause between two attempts of a check is a fiftieth of the time since power-on, within
	// these limits.
	retryMin = 200 * time.Millisecond
	retryMax = time.Second

	// The times after which an attempt of a port check ends.
	probeTimeout = time.Second
	dialTimeout  = 3 * time.Second

	// resumeGrace is the time that a machine gets at least when a run resumes, unless its whole
	// limit is shorter.
	resumeGrace = time.Minute
)

// await lets the machine run, and waits for its checks and its additional delay.
func (m *machine) await(ctx context.Context, resumed bool) error {
	record, within := m.current(), seconds(m.plan.WithinSeconds)
	deadline := record.Started.Add(within)
	if earliest := time.Now().Add(min(within, resumeGrace)); resumed && deadline.Before(earliest) {
		deadline = earliest
	}
	if err := m.domain.Resume(ctx); err != nil {
		return failed("It could not be started", err)
	}

	if m.kind != api.RunDrill {
		if err := m.domain.SetAutostart(ctx, true); err != nil {
			m.warn("It will not start when its host boots: %s.", printable(err.Error(), maxErrorText))
		}
	}

	if err := m.runChecks(ctx, record, deadline); err != nil {
		return err
	}

	passed := !slices.ContainsFunc(m.current().Results, func(r api.CheckResult) bool { return !r.Passed })
	if passed {
		if err := sleep(ctx, seconds(m.plan.WaitSeconds)); err != nil {
			return err
		}
	}

	seen := m.observe(ctx, !passed)
	m.note(func(r *api.RunMachine) { r.BytesRead, r.Outside = seen.bytesRead, seen.outside })
	if passed && (seen.stateErr != nil || seen.state == hypervisor.Running) {
		return nil
	}
	if seen.state > hypervisor.Off {
		m.takeScreenshot(ctx)
	}
	return failure(explain(m.current(), seen))
}

// runChecks repeats the checks in parallel until all have passed, the deadline has come, or the
// machine has stopped.
func (m *machine) runChecks(ctx context.Context, record api.RunMachine, deadline time.Time) error {
	checks, ctx := errgroup.WithContext(ctx)
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	for i, result := range record.Results {
		if result.Passed {
			continue
		}

		checks.Go(func() error {
			if !m.repeat(limited, i, record.Started) {
				return nil
			}
			return m.record(ctx, func(r *api.RunMachine) {
				r.Results[i] = api.CheckResult{
					Check:        result.Check,
					Passed:       true,
					AfterSeconds: time.Since(r.Started).Seconds(),
				}
			})
		})
	}

	return checks.Wait()
}

// repeat attempts a check until it passes, ctx ends, or the machine has stopped. It reports whether
// the check has passed.
func (m *machine) repeat(ctx context.Context, index int, started time.Time) bool {
	for {
		err := m.attempt(ctx, m.plan.Checks[index])
		if err == nil {
			return true
		}

		m.note(func(r *api.RunMachine) {
			// An attempt that the deadline has cut short says less than the one before it.
			if result := &r.Results[index]; ctx.Err() == nil {
				result.Detail = printable(err.Error(), maxDetailText)
			} else if result.Detail == "" {
				result.Detail = "no result in time"
			}
		})

		if state, err := m.domain.State(ctx); err == nil && state <= hypervisor.Off {
			return false
		}

		pause := min(max(time.Since(started)/50, retryMin), retryMax)
		if errors.Is(err, drillnet.ErrNoAnswer) { // the probe has already waited
			pause = 0
		}
		if ctx.Err() != nil || sleep(ctx, pause) != nil {
			return false
		}
	}
}

func (m *machine) attempt(ctx context.Context, c api.PlanCheck) error {
	switch c.Kind {
	case api.CheckAgent:
		return m.domain.Ping(ctx)
	case api.CheckPort:
		return m.checkPort(ctx, c.Argument, c.Static)
	case api.CheckRun:
		return m.checkCommand(ctx, c.Argument)
	case api.CheckHook:
		return m.Site.Hook(ctx, c.Argument, []string{"WEIR_PLAN=" + m.runRecord.current().Plan, "WEIR_RUN=" + m.id, "WEIR_RUN_KIND=" + m.kind,
			"WEIR_GROUP=" + m.plan.Group, "WEIR_DOMAIN=" + m.name, "WEIR_LIBVIRT_URI=" + m.host.uri})
	}

	return fmt.Errorf("this version of Weir does not know the check %q", c.Kind)
}

// checkPort probes through the switch in a drill, where the address may belong to the production
// machine on the real network.
func (m *machine) checkPort(ctx context.Context, address string, static bool) error {
	target, err := netip.ParseAddrPort(address)
	if err != nil || !target.Addr().Is4() {
		return fmt.Errorf("%q is not an IPv4 address with a port", address)
	}

	if m.kind == api.RunDrill {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if err := m.network.Probe(ctx, m.plan.Group, target); err != nil || !m.network.Leased(m.plan.Group, target.Addr()) {
			return err
		}
		if static {
			return errors.New("the address is not static, because the guest got it from the drill's DHCP server")
		}
		m.warn("The guest got %s from the drill's DHCP server. After a failover, it has that address only if a DHCP server of the standby site assigns it.", target.Addr())
		return nil
	}

	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp4", address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return drillnet.ErrClosed
	} else if err != nil {
		return fmt.Errorf("this node cannot connect: %w", err)
	}

	return conn.Close()
}

func (m *machine) checkCommand(ctx context.Context, command string) error {
	shell, flag := "/bin/sh", "-c"
	if m.prepared.Definition.OS == api.GuestWindows {
		shell, flag = "cmd.exe", "/c"
	}

	status, output, err := m.domain.Exec(ctx, shell, flag, command)
	switch text := lastLine(output); {
	case err != nil || status == 0:
		return err
	case text == "":
		return fmt.Errorf("exit status %d", status)
	default:
		return fmt.Errorf("exit status %d: %s", status, text)
	}
}
