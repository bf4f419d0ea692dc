package web

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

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
	if pairOf(s.Status).Role == api.PairSecondary {
		return []navEntry{pair, events, manual}
	}
	out := []navEntry{link("machines", "/machines", "Machines")}
	storage := link("storage", "/overview", "Storage", link("overview", "/overview", "Overview"), link("volumes", "/volumes", "Volumes"),
		link("points", "/groups", "Groups"), link("cluster", "/cluster", "Cluster"), link("migrations", "/migrations", "Migration"))
	switch s.Status.Role {
	case api.RoleProvider:
		out = append(out, link("recovery", "/recovery", "Recovery", link("recovery", "/recovery", "Plans"), link("failover", "/failover", "Fail over")))
	case api.RoleGateway:
		storage.Below = append(storage.Below, pair)
	}
	return append(out, storage, link("jobs", "/jobs", "Jobs"), events, link("settings", "/settings", "Settings"), manual)
}
