package web

import (
	"context"
	"fmt"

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
