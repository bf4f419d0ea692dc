package web

import "context"

func (s *Site) enrollPage() *page {
	return &page{
		path: "/enroll",
		file: "enroll.html",
		nav:  "machines",
		role: RoleAdmin,
		open: func(_ context.Context, v *visit) error {
			v.title = "Protect a Linux server"
			return nil
		},
	}
}
