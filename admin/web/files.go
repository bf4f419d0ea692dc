package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

const filesShown = 1000

// filesPage shows a directory of a volume at a point.
func (s *Site) filesPage() *page {
	return &page{
		path: "/groups/{group}/points/{point}/files",
		file: "files.html",
		nav:  "points",
		role: RoleOperator,
		open: openFiles,
	}
}

// machineFilesPage is filesPage for the disks of a machine.
func (s *Site) machineFilesPage() *page {
	return &page{
		path: "/machines/{machine}/files",
		file: "files.html",
		nav:  "machines",
		role: RoleOperator,
		open: openMachineFiles,
	}
}

// filesView is a directory.
type filesView struct {
	api.PointFiles
	Problem *api.Problem
	Back    breadcrumb    // the page of the point or the machine
	Disks   []machineDisk // of a machine
	Page    string        // URL prefix of this page, to which a volume is appended
	Way     []breadcrumb  // from the root to the directory
	File    string        // URL prefix for downloads, to which the file's path is appended
	Tar     string        // the same for a directory
	Verb    string        // text of the download links
}

// breadcrumb is one directory in the breadcrumb trail.
type breadcrumb struct{ Name, Path string }

func openFiles(ctx context.Context, v *visit) error {
	group, point := v.http.PathValue("group"), v.http.PathValue("point")
	view, err := v.files(ctx, group, point, v.query("volume"))
	view.Back = breadcrumb{"Point " + point, "/groups/" + url.PathEscape(group) + "/points/" + url.PathEscape(point)}
	view.Page = view.Back.Path + "/files?volume="
	v.title, v.model = "Files of "+view.Volume+" at "+point, view
	return err
}

func openMachineFiles(ctx context.Context, v *visit) error {
	m, err := v.machine()
	if err != nil {
		return err
	}

	p, err := v.chosenPoint(ctx, m)
	if err != nil {
		return err
	}

	disks := m.disksAt(p)
	if len(disks) == 0 {
		return fmt.Errorf("%w: the recovery point has no disk", api.ErrNotFound)
	}

	point, volume := p.Point.ExactLabel(), cmp.Or(v.query("volume"), disks[0].Volume)
	view, err := v.files(ctx, m.GroupID, point, volume)
	if err != nil { // the other disks may be readable
		view.Volume, view.Problem = volume, api.ProblemOf(v.explainOutage(err))
	}

	view.Back = breadcrumb{m.Title(), "/machines/" + m.GroupID + "?point=" + point}
	view.Page, view.Disks = "/machines/"+m.GroupID+"/files?point="+point+"&volume=", disks
	v.title, v.model = "Files of "+m.Title()+" as of "+momentText(p.Time), view
	return nil
}

// files reads the directory that the request names.
func (v *visit) files(ctx context.Context, group, point, volume string) (filesView, error) {
	f, err := v.site.opt.Source.PointFiles(ctx, group, point, volume, v.http.URL.Query().Get("path"), filesShown)
	if err != nil {
		return filesView{}, err
	}

	base, query, verb := "/api/v1/groups/"+url.PathEscape(group)+"/snapshots/"+url.PathEscape(point), "?volume="+url.QueryEscape(f.Volume), "Download"
	if f.Unreplayed != "" {
		query, verb = query+"&ignore_journal=true", "Download anyway"
	}

	return filesView{
		PointFiles: f,
		Way:        breadcrumbs(f.Path),
		Verb:       verb,
		File:       base + "/file" + query + "&path=",
		Tar:        base + "/archive" + query + "&path=",
	}, nil
}

// breadcrumbs splits a path into breadcrumbs. On a volume with several file systems, the first one
// is the file system.
func breadcrumbs(path string) []breadcrumb {
	label, rest, labelled := strings.Cut(path, ":/")
	way := []breadcrumb{{"/", "/"}}
	if !labelled {
		label, rest = "", strings.TrimPrefix(path, "/")
	} else {
		label += ":"
		way = append(way, breadcrumb{label + "/", label + "/"})
	}

	at := label
	for _, name := range strings.Split(rest, "/") {
		if name != "" {
			at += "/" + name
			way = append(way, breadcrumb{name, at})
		}
	}

	return way
}
