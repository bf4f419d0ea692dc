package web

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// clonePage shows how hosts attach a volume of a clone.
func (s *Site) clonePage() *page {
	return &page{
		path: "/clones/{clone}",
		file: "clone.html",
		nav:  "points",
		role: RoleViewer,
		open: openClone,
	}
}

// cloneView is a clone with the steps for one of its volumes.
type cloneView struct {
	api.Clone
	Of     api.Group // zero if it was deleted
	Volume api.CloneVolume
	Steps  attachView
}

func openClone(ctx context.Context, v *visit) error {
	clones, err := v.site.opt.Source.Clones(ctx)
	if err != nil {
		return err
	}

	name := v.http.PathValue("clone")
	i := slices.IndexFunc(clones, func(c api.Clone) bool { return c.Name == name })
	if i < 0 {
		return fmt.Errorf("%w: clone %q", api.ErrNotFound, name)
	}

	view := cloneView{Clone: clones[i]}
	view.Of, _ = v.status.Group(view.GroupID)
	if point, err := v.site.opt.Source.Snapshot(ctx, view.GroupID, view.Point.ExactLabel()); err == nil { // a filled clone outlasts it
		view.Point.Time = point.Time
	}

	if len(view.Volumes) > 0 {
		requested := slices.IndexFunc(view.Volumes, func(x api.CloneVolume) bool { return x.Volume == v.query("volume") })
		view.Volume = view.Volumes[max(requested, 0)]
		rules, _ := v.site.opt.Source.Access(ctx, view.Volume.Volume) // they only choose the open fold
		view.Steps = attachViewOf(ctx, v, view.Volume.Export, rules)
	}

	v.title = "Clone " + name
	v.model = view
	return nil
}
