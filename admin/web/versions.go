package web

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// versionsFragment searches the recovery points of a volume for the versions of a path.
func (s *Site) versionsFragment() *page {
	return &page{
		path:     "/groups/{group}/versions",
		file:     "versions.html",
		nav:      "points",
		role:     RoleOperator,
		fragment: true,
		long:     findVersions,
	}
}

// machineVersionsFragment is versionsFragment for a disk of a machine.
func (s *Site) machineVersionsFragment() *page {
	p := s.versionsFragment()
	p.path = "/machines/{machine}/versions"
	p.nav = "machines"
	return p
}

// versionsView is the result of a search.
type versionsView struct {
	api.FileSearch
	Before time.Time // zero unless the search continues an earlier one, below which it is shown
	target restoreTarget
}

// ID returns an element's ID that differs between the searches on a page.
func (s versionsView) ID(name string) string {
	if s.Before.IsZero() {
		return name
	}
	return fmt.Sprint(name, "-", s.Before.UnixNano())
}

// Address returns the address of a further search.
func (s versionsView) Address() string { return s.target.Base + "/versions" }

func findVersions(ctx context.Context, v *visit, report func(api.Progress)) (any, error) {
	target, err := v.machineOrGroup()
	if target.Ref == "" {
		return nil, err
	}

	wanted := v.http.URL.Query().Get("path")
	if wanted == "" {
		return nil, fmt.Errorf("%w: give the path of a file or directory", api.ErrInvalid)
	}

	var before time.Time
	if text := v.query("before"); text != "" {
		if before, err = parseTime(text, v.status.ClusterTime()); err != nil {
			return nil, err
		}
	}

	search, err := v.site.opt.Source.FindFile(ctx, target.Ref, v.query("volume"), wanted, before, report)
	target.Volume = search.Volume
	return versionsView{search, before, target}, err
}

// In returns the links to the versions in a former group of the volume. former is nil for the searched
// group.
func (s versionsView) In(former *api.FormerGroup) versionLinks {
	if former == nil {
		return versionLinks{s.target}
	}
	return versionLinks{restoreTarget{Ref: former.ID, Base: "/groups/" + former.ID, Volume: former.Volume}}
}

// versionLinks has the addresses for the versions in one group.
type versionLinks struct{ target restoreTarget }

// Download returns the address of a version's content, which is in the point of a time.
func (l versionLinks) Download(file api.PointFile, point api.Point, at time.Time) string {
	point.Time = at
	return downloadAddress(l.target.Ref, point, l.target.Volume, file)
}

// Browse returns the address of the directory that contains a version.
func (l versionLinks) Browse(file api.PointFile, point api.Point, at time.Time) string {
	return l.address("/files", point, at) + "&path=" + url.QueryEscape(path.Dir(file.Path)+"/")
}

// Restore returns the address of the restore page for the point of a version.
func (l versionLinks) Restore(point api.Point, at time.Time) string {
	return l.address("/restore", point, at)
}

func (l versionLinks) address(page string, point api.Point, at time.Time) string {
	l.target.Point = &pointChoice{Snapshot: api.Snapshot{Point: point}, At: at}
	return l.target.Address(page, l.target.Volume)
}
