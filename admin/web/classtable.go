package web

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// zeroClass includes discards, so its bytes do not count as savings.
const zeroClass = "ZeroBlock"

// classTitles has the names of the classes, in the order of classOrder.
var classTitles = [len(classOrder)]string{"Metadata", "Small changes", "Medium changes", "Large changes", "Zero or unchanged"}

// classTable shows what each class has changed and sent.
type classTable struct {
	Rows    []classRow
	Total   classRow
	Problem *api.Problem
}

type classRow struct {
	api.ClassTraffic
	Title string
}

// Saved returns the percentage of the changed bytes that was not sent.
func (r classRow) Saved() float64 { return max(0, savedPercent(r.Changed, r.Sent)) }

func classTableOf(ctx context.Context, v *visit, volume string) classTable {
	traffic, err := v.site.opt.Source.VolumeTraffic(ctx, volume)
	if err != nil {
		return classTable{Problem: api.ProblemOf(err)}
	}
	table := classTable{Total: classRow{Title: "Total without zeroes"}}
	for i, class := range classOrder {
		at := slices.IndexFunc(traffic.Classes, func(c api.ClassTraffic) bool { return c.Class == class })
		if at < 0 {
			continue
		}
		row := classRow{traffic.Classes[at], classTitles[i]}
		table.Rows = append(table.Rows, row)
		if class == zeroClass {
			continue
		}
		table.Total.Changed += row.Changed
		table.Total.Sent += row.Sent
	}
	return table
}
