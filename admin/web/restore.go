package web

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// restorePage lets the user choose a time, and then get files, attach a clone or revert.
func (s *Site) restorePage() *page {
	return &page{
		path:     "/groups/{group}/restore",
		file:     "restore.html",
		nav:      "points",
		role:     RoleViewer,
		redirect: toMachineRestore,
		open:     openRestore,
		parts:    restoreParts,
		variant:  restoreVariant,
	}
}

// machineRestorePage is restorePage for a machine.
func (s *Site) machineRestorePage() *page {
	p := s.restorePage()
	p.path = "/machines/{machine}/restore"
	p.nav = "machines"
	p.redirect = nil
	return p
}

// restoreView is the frame of the restore page. Its forms keep the point that was chosen when the
// page was opened.
type restoreView struct {
	restoreTarget
	Gateway    gatewayLink // the gateway that can revert or restore
	Revertible bool        // at this daemon

	Former *formerGroup // set if only another group has the volume at the chosen time
}

// formerGroup leads to the restore page of a group from which a volume may have been moved.
type formerGroup struct{ Title, Address string }

// formerPatience limits the search for a formerGroup, which needs a call for each group.
const formerPatience = 3 * time.Second

// findFormerGroup returns the other group of the same gateway that has the newest point with the
// volume at the chosen time, or nil.
func (v *visit) findFormerGroup(ctx context.Context, t restoreTarget) (former *formerGroup) {
	asked, err := parseTime(v.query("time"), v.status.ClusterTime())
	isMissing := t.Point == nil || t.Lacks()
	if err != nil || !isMissing || t.Machine != nil || v.query("volume") == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, formerPatience)
	defer cancel()

	var newest time.Time
	for _, g := range v.status.Groups {
		sameGateway := g.Gateway == nil || (t.Group.Gateway != nil && g.Gateway.Name == t.Group.Gateway.Name)
		if g.ID == t.Group.ID || !sameGateway || ctx.Err() != nil {
			continue
		}

		point, _ := v.site.opt.Source.SnapshotAt(ctx, g.ID, asked) // without a point, it has no volumes
		for _, x := range point.Volumes {
			if x.Name == t.Volume && point.Time.After(newest) {
				query := pointQuery("", asked)
				query.Set("volume", t.Volume)
				former = &formerGroup{g.Title(), "/groups/" + g.ID + "/restore?" + query.Encode()}
				newest = point.Time
			}
		}
	}

	return former
}

// toMachineRestore leads from the restore page of a machine's group to that of the machine.
func toMachineRestore(v *visit) string {
	g, err := v.group()
	if err != nil || (g.Protection == nil && g.RoundSeconds == 0) {
		return ""
	}
	if _, err := v.site.opt.Source.MachineStatus(g.ID); err != nil {
		return ""
	}
	return "/machines/" + g.ID + "/restore?" + v.http.URL.RawQuery
}

func openRestore(ctx context.Context, v *visit) error {
	target, err := v.restoreTarget(ctx)
	if err != nil {
		return err
	}

	view := restoreView{restoreTarget: target}
	if !v.streams() {
		view.Former = v.findFormerGroup(ctx, target)
	}

	g := target.Group
	view.Revertible = v.canRevert(g)

	switch {
	case target.Machine != nil:
		view.Gateway = target.Machine.Gateway
	case g.Gateway != nil:
		list, _ := v.site.opt.Source.MachineList() // without it, the page only names the gateway
		view.Gateway = v.gatewayLink(list, g.Gateway.Name)
	}

	v.title = "Restore " + target.subject()
	v.model = view
	return nil
}

func (v *visit) canRevert(g api.Group) bool {
	return g.ID != "" && !v.atNode() && !isCopied(g) && !g.Moved && g.Elsewhere == nil
}

// restoreVariant names what decides the actions that the page offers. A failover changes it.
func restoreVariant(v *visit) string {
	target := v.model.(restoreView).restoreTarget
	g, _ := v.status.Group(target.Ref) // without the group, nothing is reverted
	actions := fmt.Sprint(v.canRevert(g), g.Committed.End > 0)
	if target.Machine == nil {
		return actions
	}

	m, err := v.machineCalled(target.Ref)
	if err != nil {
		m = *target.Machine
	}
	return fmt.Sprint(actions, m.Restorable(), m.Gateway.Name, m.Gateway.Base, m.Plan, m.FreeAt.IsZero())
}

func restoreParts(ctx context.Context, v *visit) ([]part, error) {
	target := v.model.(restoreView).restoreTarget
	g, err := v.status.Group(target.Ref)
	if err != nil { // the points outlast the group
		g = api.Group{ID: target.Ref}
	}
	return []part{{"timeline", "timeline", v.timeline(ctx, g, target.Point)}}, nil
}
