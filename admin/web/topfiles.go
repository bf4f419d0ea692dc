package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

const topFilesShown = 20

// topFilesFragment lists the files that cause the most replication traffic. It reads the volume's
// file system, so it runs only on request.
func (s *Site) topFilesFragment() *page {
	return &page{
		path:     "/volumes/{volume}/topfiles",
		file:     "topfiles.html",
		nav:      "volumes",
		role:     RoleOperator,
		fragment: true,
		long: func(ctx context.Context, v *visit, _ func(api.Progress)) (any, error) {
			return v.site.opt.Source.TopFiles(ctx, v.http.PathValue("volume"), topFilesShown)
		},
	}
}
