package web

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

const (
	capacityRowsMax = 4
	nearlyFull      = 0.9
)

// capacityCard shows the fullest of the file systems that a daemon knows.
type capacityCard struct {
	Rows    []capacityRow
	Omitted int
}

type capacityRow struct {
	api.Space
	Place, Content string
}

// Mark returns the severity of the usage.
func (r capacityRow) Mark() string {
	switch {
	case r.FreeBytes <= r.ReserveBytes:
		return "bad"
	case r.Used() >= nearlyFull:
		return "warn"
	}
	return "ok"
}

func capacityOf(st api.Status) capacityCard {
	var rows []capacityRow
	for _, s := range st.Space {
		rows = append(rows, capacityRow{s, "This computer", strings.Join(s.Uses, ", ")})
	}

	if st.Cluster != nil {
		for _, n := range st.Cluster.Nodes {
			isLocal := st.Role == api.RoleAll || (st.Role == api.RoleProvider && n.Name == st.Node)
			if !isLocal && n.DiskBytes > 0 {
				rows = append(rows, capacityRow{api.Space{SizeBytes: n.DiskBytes, FreeBytes: n.FreeBytes}, "Node " + n.Name, "recovery points"})
			}
		}
	}

	if len(rows) <= capacityRowsMax {
		return capacityCard{Rows: rows}
	}

	slices.SortStableFunc(rows, func(a, b capacityRow) int { return cmp.Compare(b.Used(), a.Used()) })
	return capacityCard{rows[:capacityRowsMax], len(rows) - capacityRowsMax}
}
