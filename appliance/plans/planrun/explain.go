package planrun

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

const (
	// bootBytesMin is less than any kernel, and more than firmware and a boot loader read before
	// they give up.
	bootBytesMin = 4 << 20

	// The limits keep a run's record small, whatever a guest prints or sends.
	maxDetailText = 200
	maxErrorText  = 600
	maxOutside    = 16
	maxNamed      = 3
)

// observation is what the hypervisor and the switch know about a machine.
type observation struct {
	state     hypervisor.State
	stateErr  error
	firmware  api.Firmware
	bytesRead int64
	readKnown bool
	agent     bool     // the guest agent answers
	warnings  []string // of the definition

	// Only in a drill:
	silent     bool // the machine has a NIC, and has not sent a frame
	addresses  []netip.Addr
	outside    []string
	laterSteps bool // not all machines of the plan have been started
}

func (m *machine) observe(ctx context.Context, pingAgent bool) observation {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()

	o := observation{
		firmware: m.prepared.Definition.Firmware,
		warnings: m.prepared.Definition.Warnings,
		outside:  m.outside(),
	}

	o.state, o.stateErr = m.domain.State(ctx)
	if read, err := m.domain.BytesRead(ctx); err == nil {
		o.bytesRead, o.readKnown = read, true
	}

	o.agent = pingAgent && m.domain.Ping(ctx) == nil
	if m.kind == api.RunDrill {
		var active bool
		o.addresses, active = m.network.Addresses(m.plan.Group)
		o.silent = !active && len(m.prepared.Definition.NICs) > 0
		o.laterSteps = slices.ContainsFunc(m.runRecord.current().Machines, func(r api.RunMachine) bool { return r.Step > m.plan.Step })
	}

	return o
}

func (m *machine) outside() []string {
	all := m.network.Outside(m.plan.Group)
	return all[:min(len(all), maxOutside)]
}

// explain says why a machine has failed, starting with the most basic cause that the observation
// shows.
func explain(m api.RunMachine, o observation) string {
	switch {
	case o.stateErr != nil:
		return fmt.Sprintf("Its state is unknown: %s.", printable(o.stateErr.Error(), maxErrorText))
	case o.state == hypervisor.Absent:
		return "Its domain was removed from the hypervisor."
	case o.state == hypervisor.Off:
		return "It has stopped: the guest shut down, or its QEMU process ended. See libvirt's log of domain " + m.Domain + "."
	case o.state == hypervisor.Stalled:
		return "The hypervisor paused it after a disk error. Check the free space for its disks."
	case o.state == hypervisor.Paused:
		return "It was paused at the hypervisor."
	case !o.agent && o.readKnown && o.bytesRead < bootBytesMin:
		return fmt.Sprintf("It did not boot: it read only %s from its disks, so no operating system was loaded. "+
			"Check the boot loader, the boot order, and whether the firmware %s is right.", size(o.bytesRead), o.firmware) + o.sourceWarnings()
	case !o.agent && o.silent:
		return fmt.Sprintf("It did not finish booting: it read %s from its disks, but sent nothing on the network, and no guest agent answers. "+
			"The guest may lack a driver for its disks or its network interfaces.", size(o.bytesRead)) + o.sourceWarnings()
	}

	var text []string
	for _, r := range m.Results {
		if !r.Passed {
			text = append(text, fmt.Sprintf("The check %q did not pass within %s: %s.", r.Check, seconds(m.WithinSeconds), strings.TrimSuffix(r.Detail, ".")))
		}
	}

	unreachable := !o.agent && len(o.addresses) == 0
	for i, c := range m.Checks {
		target, err := netip.ParseAddrPort(c.Argument)
		if c.Kind != api.CheckPort || err != nil || m.Results[i].Passed || slices.Contains(o.addresses, target.Addr()) {
			continue
		}
		if o.silent {
			text = append(text, "It sent nothing on the network, so its interface is probably not configured.")
		} else if len(o.addresses) > 0 {
			text = append(text, fmt.Sprintf("It used %s, and not %s.", firstFew(o.addresses), target.Addr()))
		}
		unreachable = true
		break
	}

	switch {
	case len(o.outside) == 0:
	case o.laterSteps:
		text = append(text, fmt.Sprintf("It tried to reach %s, which no machine in this step or an earlier one provides.", firstFew(o.outside)))
	default:
		text = append(text, fmt.Sprintf("It tried to reach %s, which no machine in the plan provides.", firstFew(o.outside)))
	}

	if unreachable {
		return strings.Join(text, " ") + o.sourceWarnings()
	}
	return strings.Join(text, " ")
}

// sourceWarnings returns the sentences to append for a machine that has not booted, or lacks its
// address.
func (o observation) sourceWarnings() string {
	if len(o.warnings) == 0 {
		return ""
	}
	return " Its source had warned: " + printable(strings.Join(o.warnings, " "), maxErrorText)
}

func firstFew[T string | netip.Addr](items []T) string {
	var names []string
	for _, item := range items[:min(len(items), maxNamed)] {
		names = append(names, fmt.Sprint(item))
	}
	if more := len(items) - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

func lastLine(output []byte) string {
	output = bytes.TrimSpace(output)
	return string(output[bytes.LastIndexByte(output, '\n')+1:])
}

// printable makes text from a guest or a hypervisor safe for a terminal: one line of at most limit
// characters.
func printable(text string, limit int) string {
	var out []rune
	for _, r := range strings.TrimSuffix(strings.TrimSpace(text), ".") {
		if len(out) == limit {
			return string(out) + "…"
		}
		if !unicode.IsPrint(r) {
			r = ' '
		}
		out = append(out, r)
	}
	return string(out)
}
