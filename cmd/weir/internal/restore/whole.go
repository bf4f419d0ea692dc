package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/transfer/export"
)

// checkWhole refuses to restore only some of the disks that belong together.
func checkWhole(ctx context.Context, d *client.Client, group, point string, plan *api.MachineRestored) error {
	var kept []string
	for _, disk := range plan.Disks {
		if disk.Action == api.RestoreKeep {
			kept = append(kept, disk.Name)
		}
	}

	if len(kept) == 0 {
		return nil
	}
	if plan.AdoptedFrom != "" {
		return errPartial("a server returns from the standby site only with all its disks", kept)
	}

	sets, err := export.FindSets(ctx, d, group, point, *plan)
	if err != nil {
		plan.Notes = append(plan.Notes, fmt.Sprintf("check that no array or volume group continues on the other disks, because Weir cannot: %v", err))
	}
	return checkSets(sets, kept)
}

// checkSets refuses a restore that would overwrite some disks of a set, and keep others.
func checkSets(sets []export.Set, kept []string) error {
	for _, s := range sets {
		missing := slices.DeleteFunc(slices.Clone(s.Disks), func(name string) bool { return !slices.Contains(kept, name) })
		if len(missing) > 0 && len(missing) < len(s.Disks) {
			return errPartial(fmt.Sprintf("%s lies on the disks %s, which must all show the same moment", s.Title, strings.Join(s.Disks, ", ")), missing)
		}
	}
	return nil
}

func errPartial(why string, missing []string) error {
	return api.Advise(fmt.Errorf("%w: %s; nothing was changed", api.ErrConflict, why),
		"add --disk %s=DEVICE; if the server has no such disk any more, name a file of its size", strings.Join(missing, "=DEVICE --disk "))
}
