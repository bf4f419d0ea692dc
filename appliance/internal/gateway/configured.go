package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept"
)

// makeConfiguredVolumes makes the volumes of the configuration that belong into one of the recovered groups and exist nowhere. One that
// was moved stays where it is. groups has nil where errs has an error; new errors are added there.
func (gw *Gateway) makeConfiguredVolumes(groups []*group.Group, errs []error) {
	defer gw.groups.BeginChange()()
	left := gw.groups.LeftCopies()
	have, missing := make(map[string]*intercept.Volume), make(map[string][]config.Volume)
	for i, g := range groups {
		if errs[i] == nil {
			errs[i] = gw.groups.CheckDuplicateNames(g, groups)
		}
		if g != nil {
			for _, v := range g.Path.Volumes() {
				have[v.Name()] = v
			}
			left = append(left, g.LeftCopies()...)
		}
	}
	for _, want := range gw.proc.Config.AllVolumes() {
		switch v := have[want.Name]; {
		case v == nil:
			if slices.ContainsFunc(left, func(c group.LeftCopy) bool { return c.Name == want.Name }) {
				continue // it is on its way to a group that is not among these
			}
			for _, entry := range gw.groups.All() {
				if entry.Home.Has(want.Name) {
					want.Group = entry.Name
				}
			}
			missing[want.Group] = append(missing[want.Group], want)
		case v.Size() != int64(want.Size):
			gw.proc.Event("warning", "volume.size", fmt.Sprintf("volume %s has %d bytes, %d are configured: it is opened as it is (weir volume resize grows it)",
				want.Name, v.Size(), int64(want.Size)))
		}
	}
	daemon.InParallel(len(groups), func(i int) {
		if g := groups[i]; errs[i] == nil {
			errs[i] = gw.makeVolumes(g, missing[g.Name])
		}
	})
}

func (gw *Gateway) makeVolumes(g *group.Group, volumes []config.Volume) error {
	for _, v := range volumes {
		if err := gw.groups.CheckNameFree(v.Name, g.Home); err != nil {
			g.Event("warning", "volume.left_out", fmt.Sprintf("the configured volume %s is not made: %v", v.Name, err))
			continue
		}
		if _, err := g.Path.CreateVolume(intercept.VolumeSpec{Name: v.Name, Size: int64(v.Size), BlockSize: v.BlockSize}); err != nil {
			return fmt.Errorf("volume %s: %w", v.Name, err)
		}
		g.Event("info", "volume.created", fmt.Sprintf("volume %s of %s was made", v.Name, v.Size))
	}
	g.RecordVolumes()
	return nil
}

// checkConfiguredDisks refuses configured disks of volumes that are not there: they would be waited for without an end.
func (gw *Gateway) checkConfiguredDisks() error {
	for _, d := range gw.proc.Config.Disks {
		if _, _, err := gw.groups.LookUp(d.Volume); !errors.Is(err, api.ErrNotFound) || gw.groups.CheckRecordsReadable() != nil {
			continue
		}
		var names []string
		for _, v := range gw.groups.Volumes() {
			names = append(names, v.Name())
		}
		return api.Advise(fmt.Errorf("%w: disk %s is to follow volume %q, which does not exist; there is: %s", api.ErrInvalid, d.Place, d.Volume,
			cmp.Or(strings.Join(names, ", "), "none")), "correct --disk, or make the volume with --volume %s:SIZE", d.Volume)
	}
	return nil
}
