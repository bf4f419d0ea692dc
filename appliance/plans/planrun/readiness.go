package planrun

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/target/shell"
)

const emulationWarning = "Hypervisor %s has no KVM, so its machines are emulated and run slowly."

// Check verifies that the hypervisors could start the machines of a plan now: that they answer, and
// have the bridges, the firmware, the memory, and no domain with the same name or UUID. definitions
// has the current hardware by PlanMachine.Group. A machine that is missing there is only checked
// for its hypervisor and its name. One with api.StartNever needs no memory and no network. Check
// changes nothing.
func (e *Engine) Check(ctx context.Context, plan api.RecoveryPlan, definitions map[string]api.MachineDefinition) api.Readiness {
	c := e.newCheck(plan)
	defer c.hosts.close()

	var groups, hypervisors []string
	for _, m := range plan.Machines {
		groups = append(groups, m.Group)
		if !m.Serve {
			hypervisors = appendNew(hypervisors, m.Hypervisor)
		}
	}

	names := domainNames(groups)
	for _, name := range hypervisors {
		h, offer, err := c.connect(ctx, name)
		if err != nil {
			c.AddProblem(fmt.Sprintf("No machine can start on hypervisor %s: %v", name, err), "")
			continue
		}

		if !offer.KVM {
			c.Warnings = append(c.Warnings, fmt.Sprintf(emulationWarning, name))
		}

		var memory int64
		for i, m := range plan.Machines {
			if m.Hypervisor == name {
				d := sized(definitions[m.Group], m)
				if m.Start != api.StartNever {
					memory += d.MemoryBytes
					c.checkNetworks(ctx, h, m.Group, d.NICs)
				}
				c.checkMachine(ctx, h, offer, m.Group, names[i], d)
			}
		}

		if memory > offer.AvailableMemory {
			c.AddProblem(fmt.Sprintf("The machines on hypervisor %s need %s of memory, and %s are available", name, size(memory), size(offer.AvailableMemory)),
				"Free some, or set a smaller memory in the plan.")
		}
	}

	c.Warnings = append(c.Warnings, definitionWarnings(groups, definitions)...)
	c.Checked = time.Now()
	return c.Readiness
}

// CheckNetworks returns the problems of Check that concern networks. It is cheap enough to be
// repeated every few seconds.
func (e *Engine) CheckNetworks(ctx context.Context, plan api.RecoveryPlan, definitions map[string]api.MachineDefinition) []string {
	c := e.newCheck(plan)
	defer c.hosts.close()
	for _, m := range plan.Machines {
		if h, err := c.hosts.get(m.Hypervisor); err == nil && m.Start != api.StartNever {
			c.checkNetworks(ctx, h, m.Group, definitions[m.Group].NICs)
		}
	}
	return c.Problems
}

// NotRunning returns the groups whose machines a run has started, and that are off or cannot be
// found now.
func (e *Engine) NotRunning(ctx context.Context, run api.Run) (groupIDs []string) {
	hosts := newHostSet(e.Hypervisors)
	defer hosts.close()

	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()

	for _, m := range run.Machines {
		if m.Domain == "" {
			continue
		}
		state := hypervisor.Absent
		if h := hosts[m.Hypervisor]; h != nil {
			state, _ = h.Domain(m.Domain, run.ID).State(ctx) // the attempt to start it reports the error
		}
		if state <= hypervisor.Off {
			groupIDs = append(groupIDs, m.GroupID)
		}
	}

	return groupIDs
}

// definitionWarnings lists each warning of the definitions once, with its machines. The rarest come
// first, because most VMs have a harmless one, such as that about a CD drive.
func definitionWarnings(groups []string, definitions map[string]api.MachineDefinition) (texts []string) {
	machines := map[string][]string{}
	for _, group := range groups {
		for _, text := range definitions[group].Warnings {
			if machines[text] == nil {
				texts = append(texts, text)
			}
			machines[text] = append(machines[text], group)
		}
	}

	slices.SortStableFunc(texts, func(a, b string) int { return len(machines[a]) - len(machines[b]) })
	for i, text := range texts {
		texts[i] = firstFew(machines[text]) + ": " + text
	}

	return texts
}

type readinessCheck struct {
	api.Readiness
	hosts    hostSet
	networks recoveryplan.NetworkMap
	seen     map[[2]string]bool // by hypervisor and bridge
}

func (e *Engine) newCheck(plan api.RecoveryPlan) *readinessCheck {
	return &readinessCheck{
		hosts:    newHostSet(e.Hypervisors),
		networks: recoveryplan.NetworkMap{Bridges: plan.Networks, Same: plan.SameNetworks},
		seen:     map[[2]string]bool{},
	}
}

func (c *readinessCheck) connect(ctx context.Context, name string) (*host, hypervisor.Host, error) {
	h, err := c.hosts.get(name)
	if err != nil {
		return nil, hypervisor.Host{}, err
	}
	offer, err := h.Host(ctx)
	return h, offer, err
}

func (c *readinessCheck) checkMachine(ctx context.Context, h *host, offer hypervisor.Host, group, domain string, d api.MachineDefinition) {
	c.checkPlatform(ctx, h, offer, group, d)
	if d.UEFIVariables != "" && offer.VariablesOnlyInFiles {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s can start only if its UEFI variables are in a standby file, and not in a drill, "+
			"because hypervisor %s has a libvirt older than 8.5. Upgrade libvirt there.", group, h.name))
	}
	if existing, err := h.Conflict(ctx, domain, d.UUID); err != nil {
		c.AddProblem(fmt.Sprintf("Hypervisor %s cannot list its domains: %v", h.name, err), "")
	} else if existing != "" {
		c.AddProblem(fmt.Sprintf("%s cannot be defined on hypervisor %s, because domain %s has the same name or UUID", group, h.name, existing),
			api.Step("If that domain is obsolete, run", "virsh -c "+shell.Word(h.uri)+" undefine --keep-nvram "+shell.Word(existing)))
	}
}

func (c *readinessCheck) checkNetworks(ctx context.Context, h *host, group string, nics []api.MachineNIC) {
	for _, nic := range nics {
		network, bridge := recoveryplan.NetworkOf(nic), c.networks.Bridge(nic)
		if bridge == "" {
			c.AddProblem(fmt.Sprintf("%s is connected to network %s", group, network),
				"Map that network to a bridge under networks in the plan.")
			continue
		}

		if nic.PortGroup != "" && c.networks.Bridges[network] == "" {
			c.Warnings = appendNew(c.Warnings, fmt.Sprintf("Port group %s shares bridge %s with the rest of its network. To separate them, map it under networks in the plan.",
				network, bridge))
		}

		if c.seen[[2]string{h.name, bridge}] {
			continue
		}

		c.seen[[2]string{h.name, bridge}] = true

		isNetwork, active := h.Network(ctx, bridge)
		switch exists, isBridge := h.Interface(ctx, bridge); {
		case active:
		case isNetwork:
			c.AddProblem(fmt.Sprintf("Network %s of hypervisor %s is not active", bridge, h.name),
				api.Step("Run", "virsh -c "+shell.Word(h.uri)+" net-start "+shell.Word(bridge)))
		case !exists:
			c.AddProblem(fmt.Sprintf("Hypervisor %s has no bridge %s", h.name, bridge),
				fmt.Sprintf("Create it, or map network %s of %s to another bridge in the plan.", network, group))
		case !isBridge:
			c.AddProblem(fmt.Sprintf("Interface %s of hypervisor %s is not a Linux bridge, so no machine can be connected to it", bridge, h.name), "")
		}
	}
}

func appendNew(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
