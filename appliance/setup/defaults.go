package setup

import (
	"context"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/setup/service"
)

// setStandbyDirectory gives all machines of a new cluster standby disks. It leaves a cluster alone
// that has groups or such a default.
func (p *planner) setStandbyDirectory() {
	dirs := p.node.StandbyDirectories()
	if len(dirs) == 0 {
		return
	}

	dir := dirs[len(dirs)-1] // the one that this set-up has added, if any

	// After an earlier move in the other direction, the old disks have the names of the new ones.
	if files, _ := filepath.Glob(filepath.Join(dir, "*.weir")); len(files) > 0 && len(p.oldDisks) > 0 {
		dir = filepath.Join(dir, time.Now().Format("20060102T150405"))
		p.directory(dir, p.user, 0o711, "standby disks")
	}

	p.add(func(ctx context.Context) error {
		return atNode(ctx, service.Provider.Data(), func(ctx context.Context, node *client.Client) error {
			placement, err := client.Do(ctx, node, calls.GetPlacement, calls.None{})
			if err != nil || placement.Groups > 0 {
				return err
			}
			if d, err := client.Do(ctx, node, calls.GetDefaults, calls.None{}); err != nil || d.StandbyDirectory != "" {
				return err
			}
			_, err = client.Do(ctx, node, calls.SetDefaults, calls.With[api.DefaultsSet]{Body: api.DefaultsSet{StandbyDirectory: &dir}})
			return err
		})
	}, "If the cluster is new, give every machine standby disks in %s.", dir)
}

// HasStandbyDirectory reports whether the cluster of this source host is known to have a default
// directory for standby disks.
func HasStandbyDirectory(ctx context.Context) bool {
	gateway, err := client.New(client.Options{Data: servicesOf(sourceHost)[0].Data()})
	if err != nil {
		return false
	}
	defer gateway.Close()
	d, err := client.Do(ctx, gateway, calls.GetDefaults, calls.None{})
	return err == nil && d.StandbyDirectory != ""
}
