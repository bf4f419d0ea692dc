package serving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/seed"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// release deletes this gateway's copy of a group, which sets its files aside. The gateway relies on
// its own record of the cutover, so no order can make it give up a write that exists only here.
func (a *Agent) release(ctx context.Context, id ident.GroupID) (reply serveorder.Reply, _ error) {
	entry := a.entryOf(id)
	if entry == nil {
		return reply, nil
	}

	g, err := entry.Serving()
	if err != nil {
		return reply, err
	}
	if !g.Moved() {
		return reply, errors.New("it was not cut over, so it may have writes or volumes that were never sent")
	}

	st, err := a.Cluster.RefreshGroup(ctx, id)
	if err != nil {
		return reply, err
	}
	seen := cluster.GroupByID(st, id.String())
	if seen == nil || seen.GetGatewayName() == a.Proc.CertName || describe.HasLeft(seen) {
		return reply, errors.New("no other gateway has taken it")
	}

	volumes, hasContent := g.Path.Volumes(), g.Path.LocalCopy() == intercept.FullCopy
	if err := g.MarkOutdated(); err != nil { // hosts must not attach meanwhile
		return reply, err
	}

	var dir string
	setAside := func() (err error) {
		dir, err = a.Gateway.SetGroupAside(ctx, entry.Name)
		return err
	}
	if seen.GetMachine().GetKind() == api.SourceVM {
		err = a.VMs.Release(ctx, entry.Name, setAside)
	} else {
		err = setAside()
	}
	if err != nil {
		return reply, err
	}

	a.releasing.Lock()
	defer a.releasing.Unlock()
	old := seed.ReadOldDisks(a.Proc.Config.Data)

	var paths []string
	for _, v := range volumes {
		path := cmp.Or(v.Image(), intercept.BasePath(dir, v.ID()))
		var copies []string
		if hasContent { // unlike a VM's image, it is neither encrypted nor based on other files
			copies = append(copies, path)
		}
		for _, d := range seen.GetMachine().GetHome().GetDisks() {
			if d.GetVolume() == v.Name() && seen.GetMachine().GetKind() == api.SourceVM && filepath.IsAbs(d.GetPath()) {
				path = d.GetPath()
				copies = append(copies, path)
			}
		}
		old[v.Name()] = copies

		reply.Leftovers = append(reply.Leftovers, api.Leftover{Volume: v.Name(), Path: path, Directory: dir})
		paths = append(paths, path)
	}

	// The reply may be lost, and cannot be repeated.
	a.Proc.Event("info", "move.finished", fmt.Sprintf("group %s has moved for good; its outdated volumes are %s", entry.Name, strings.Join(paths, ", ")))
	if err := a.Proc.Files.ReplaceJSON(seed.OldDisksPath(a.Proc.Config.Data), old); err != nil {
		a.Proc.Log.Warn("cannot record the old disks", "err", err)
	}
	return reply, nil
}

// settle ends the standby policy none, which a machine gets while it runs on its former standby disks.
func (a *Agent) settle(id ident.GroupID) error {
	entry := a.entryOf(id)
	if entry == nil {
		return errors.New("it no longer has the group")
	}

	g, err := entry.Serving()
	if err != nil || g.Record.Get().Standby.Mode != api.StandbyNone {
		return err
	}
	return g.Disks.ChangePolicy(api.StandbyPolicy{Mode: api.StandbyAuto})
}

// hostsMax keeps the reply to List small.
const hostsMax = 32

// list names the groups that have volumes, or may have some, and the hosts that no hook would stop.
func (a *Agent) list() (reply serveorder.Reply) {
	for _, entry := range a.Groups.All() {
		if g := entry.Current().Group; g == nil || len(g.Path.Volumes()) > 0 || g.Protector() != nil {
			reply.Groups = append(reply.Groups, entry.Name)
		}
	}
	slices.Sort(reply.Groups)

	for _, g := range a.Groups.Serving() {
		if hasHook, _ := daemon.Exists(g.Hooks.Path(group.HookQuiesce)); !hasHook && g.Diverged.Get() == nil { // the cutover checks again
			reply.Hosts = append(reply.Hosts, g.Hosts()...)
		}
	}
	reply.Hosts = reply.Hosts[:min(len(reply.Hosts), hostsMax)]
	return reply
}
