package web

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const filesShown = 1000

// filesPage shows a directory of a volume at a point.
func (s *Site) filesPage() *page {
	return &page{
		path: "/groups/{group}/files",
		file: "files.html",
		nav:  "points",
		role: RoleOperator,
		open: openFiles,
	}
}

// machineFilesPage is filesPage for the disks of a machine.
func (s *Site) machineFilesPage() *page {
	p := s.filesPage()
	p.path = "/machines/{machine}/files"
	p.nav = "machines"
	return p
}

// filesView is a directory.
type filesView struct {
	restoreTarget
	Path  string          // as requested
	Files *api.PointFiles // nil if there is a problem, or the point must be assembled first
	Way   []breadcrumb    // from the root to the directory
}

// breadcrumb is one directory in the breadcrumb trail.
type breadcrumb struct{ Name, Path string }

func openFiles(ctx context.Context, v *visit) error {
	target, err := v.restoreTarget(ctx)
	if err != nil {
		return err
	}

	view := filesView{restoreTarget: target, Path: v.http.URL.Query().Get("path")}
	view.Way = breadcrumbs(view.Path)
	v.title = "Files of " + target.subject()
	if target.Point != nil {
		v.title += " as of " + momentText(target.Point.At)
	}

	if target.Point != nil && !target.Point.Unassembled {
		files, err := v.site.opt.Source.PointFiles(ctx, target.Ref, target.Point.Label(), target.Volume, view.Path, filesShown)
		if err != nil { // another time, disk or directory may be readable
			view.Problem = api.ProblemOf(v.explainOutage(err))
		} else {
			view.Files = &files
			view.Way = breadcrumbs(files.Path)
		}
	}

	v.model = view
	return nil
}

// Directory returns the address of this page for another directory.
func (f filesView) Directory(path string) string {
	return f.Address("/files", f.Volume) + "&path=" + url.QueryEscape(path)
}

// Download returns the address of a file's content, or of a directory's archive.
func (f filesView) Download(entry api.PointFile) string {
	address := downloadAddress(f.Ref, timedPoint(f.Point.Snapshot), f.Volume, entry)
	if f.Files.Unreplayed != "" {
		address += "&ignore_journal=true"
	}
	return address
}

// downloadAddress has the point's time, so that it also works after retention has left the point
// only in the journal.
func downloadAddress(group string, point api.Point, volume string, entry api.PointFile) string {
	call := "/file?"
	if entry.Type == "directory" {
		call = "/archive?"
	}

	query := url.Values{"volume": {volume}, "path": {entry.Path}}
	if !point.Time.IsZero() {
		query.Set("time", point.Time.UTC().Format(time.RFC3339Nano))
	}

	return "/api/v1/groups/" + url.PathEscape(group) + "/snapshots/" + point.ExactLabel() + call + query.Encode()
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
