package web

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// siteScope says what a daemon protects.
type siteScope struct {
	Machines bool // or knows of VMs that it could protect
	Volumes  bool // that hosts attach

	protectsMachines bool
}

// StartsWithVolumes reports whether the site protects only volumes. VMs that Weir merely knows of do
// not count, because they may be the hosts of those volumes.
func (s siteScope) StartsWithVolumes() bool { return s.Volumes && !s.protectsMachines }

// OnlyMachines reports whether groups, volumes and point numbers are details that users need not
// see.
func (s siteScope) OnlyMachines() bool { return s.Machines && !s.Volumes }

func (v *visit) scope() (s siteScope) {
	list, _ := v.site.opt.Source.MachineList() // a daemon that has not started shows everything
	copied := map[string]bool{}
	for _, m := range list.Items {
		if m.Kind != "" {
			copied[m.GroupID] = true
		}
	}
	s.protectsMachines = len(copied) > 0
	s.Machines = s.protectsMachines || slices.ContainsFunc(list.Hosts, func(h api.MachineHost) bool { return len(h.Unprotected) > 0 })
	s.Volumes = slices.ContainsFunc(v.status.Groups, func(g api.Group) bool { return len(g.Volumes) > 0 && !copied[g.ID] })
	return s
}

// navigationEntry returns the name of the entry to which the page belongs. Machines and attached
// volumes share the page of a failback.
func (v *visit) navigationEntry() string {
	switch {
	case v.page.path != "/failback" || v.failsBackMachines():
		return v.page.nav
	case v.atNode():
		return "failover"
	}
	return "overview"
}

// failsBackMachines reports whether the address of a failback's page selects a protected machine.
func (v *visit) failsBackMachines() bool {
	list, _ := v.site.opt.Source.MachineList() // the page reports the error
	plan, name := v.query("plan"), v.query("machine")
	return slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool {
		inPlan := plan != "" && (m.Plan == plan || !v.atNode()) // a gateway does not know the plans
		isNamed := name != "" && slices.Contains([]string{m.Name, m.VMName, m.Group, m.GroupID}, name)
		return m.Kind != "" && (inPlan || isNamed)
	})
}

// navEntry is a link in the navigation. Name is the field nav of the pages that belong to it.
type navEntry struct {
	Name, Path, Text string
	Below            []navEntry
}

// Contains reports whether a page belongs to the entry, or to one below it.
func (e navEntry) Contains(nav string) bool {
	return e.Name == nav || slices.ContainsFunc(e.Below, func(b navEntry) bool { return b.Name == nav })
}

// Navigation returns the main navigation for the daemon's role.
func (s layoutData) Navigation() []navEntry {
	link := func(name, path, text string, below ...navEntry) navEntry { return navEntry{name, path, text, below} }
	pair, events, manual := link("pair", pairPath, "Pair"), link("events", "/events", "Events"), link("manual", api.ManualPath, "Manual")
	last := []navEntry{manual}
	if s.Status.Appliance && s.Viewer.MayAdminister() {
		last = []navEntry{link("system", "/system", "System"), manual}
	}
	if pairOf(s.Status).Role == api.PairSecondary {
		return append([]navEntry{pair, events}, last...)
	}

	machines := link("machines", "/machines", "Machines")
	var out []navEntry
	storage := link("storage", "/overview", "Storage", link("overview", "/overview", "Overview"), link("volumes", "/volumes", "Volumes"),
		link("points", "/groups", "Groups"), link("cluster", "/cluster", "Cluster"), link("migrations", "/migrations", "Migration"))
	switch s.Status.Role {
	case api.RoleProvider:
		out = append(out, link("recovery", "/recovery", "Recovery", link("recovery", "/recovery", "Plans"), link("failover", "/failover", "Fail over")))
	case api.RoleGateway:
		storage.Below = append(storage.Below, pair)
	}

	if s.Scope.Machines {
		out = append(out, link("report", "/report", "Report"))
	}

	jobs, settings := link("jobs", "/jobs", "Jobs"), link("settings", "/settings", "Settings")
	if s.Scope.OnlyMachines() {
		storage.Text, storage.Below = "Details", append(storage.Below, jobs, events)
		return slices.Concat([]navEntry{machines}, out, []navEntry{settings, storage}, last)
	}

	if s.Scope.StartsWithVolumes() {
		if s.Nav == machines.Name { // the settings lead there
			out = append(out, machines)
		}
		return slices.Concat([]navEntry{storage}, out, []navEntry{jobs, events, settings}, last)
	}
	return slices.Concat([]navEntry{machines}, out, []navEntry{storage, jobs, events, settings}, last)
}
