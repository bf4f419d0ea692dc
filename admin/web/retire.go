package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// retireFragment says what retiring a machine deletes and when, with the form that retires it.
func (s *Site) retireFragment() *page {
	return &page{
		path:     "/machines/{machine}/retire",
		file:     "retire.html",
		nav:      "machines",
		role:     RoleAdmin,
		fragment: true,
		long: func(ctx context.Context, v *visit, _ func(api.Progress)) (any, error) {
			var in api.MachineRetire
			if text := v.query("keep_days"); text != "" {
				days, err := parseCount(text)
				if err != nil {
					return nil, err
				}
				in.KeepDays = &days
			}
			return s.opt.Source.PreviewRetirement(ctx, v.http.PathValue("machine"), in)
		},
	}
}
