package serving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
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
	if seen := cluster.GroupByID(st, id.String()); seen == nil || seen.GetGatewayName() == a.Proc.CertName || describe.HasLeft(seen) {
		return reply, errors.New("no other gateway has taken it")
	}

	volumes := g.Path.Volumes()
	if err := g.MarkOutdated(); err != nil { // hosts must not attach meanwhile
		return reply, err
	}
	dir, err := a.Gateway.SetGroupAside(ctx, entry.Name)
	if err != nil {
		return reply, err
	}

	var paths []string
	for _, v := range volumes {
		path := cmp.Or(v.Image(), intercept.BasePath(dir, v.ID()))
		reply.Leftovers = append(reply.Leftovers, api.Leftover{Volume: v.Name(), Path: path, Directory: dir})
		paths = append(paths, path)
	}

	// The reply may be lost, and cannot be repeated.
	a.Proc.Event("info", "move.finished", fmt.Sprintf("group %s has moved for good; its outdated volumes are %s", entry.Name, strings.Join(paths, ", ")))
	return reply, nil
}

// list names the groups that have volumes, or may have some.
func (a *Agent) list() (reply serveorder.Reply) {
	for _, entry := range a.Groups.All() {
		if g := entry.Current().Group; g == nil || len(g.Path.Volumes()) > 0 || g.Protector() != nil {
			reply.Groups = append(reply.Groups, entry.Name)
		}
	}
	slices.Sort(reply.Groups)
	return reply
}
