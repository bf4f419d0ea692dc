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
	target restoreTarget
}

func findVersions(ctx context.Context, v *visit, report func(api.Progress)) (any, error) {
	target, err := v.machineOrGroup()
	if target.Ref == "" {
		return nil, err
	}

	wanted := v.http.URL.Query().Get("path")
	if wanted == "" {
		return nil, fmt.Errorf("%w: give the path of a file or directory", api.ErrInvalid)
	}

	target.Volume = v.query("volume")
	search, err := v.site.opt.Source.FindFile(ctx, target.Ref, target.Volume, wanted, report)
	return versionsView{search, target}, err
}

// Download returns the address of a version's content, which is in the point of a time.
func (s versionsView) Download(file api.PointFile, point api.Point, at time.Time) string {
	point.Time = at
	return downloadAddress(s.target.Ref, point, s.target.Volume, file)
}

// Browse returns the address of the directory that contains a version.
func (s versionsView) Browse(file api.PointFile, point api.Point, at time.Time) string {
	return s.address("/files", point, at) + "&path=" + url.QueryEscape(path.Dir(file.Path)+"/")
}

// Restore returns the address of the restore page for the point of a version.
func (s versionsView) Restore(point api.Point, at time.Time) string {
	return s.address("/restore", point, at)
}

func (s versionsView) address(page string, point api.Point, at time.Time) string {
	s.target.Point = &pointChoice{Snapshot: api.Snapshot{Point: point}, At: at}
	return s.target.Address(page, s.target.Volume)
}
