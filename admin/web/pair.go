package web

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

const pairPath = "/pair"

func (s *Site) pairPage() *page {
	return &page{
		path: pairPath,
		file: "pair.html",
		nav:  "pair",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			if v.status.Role != api.RoleGateway {
				return fmt.Errorf("%w: only weir gateway can belong to a pair", api.ErrUnsupported)
			}
			v.title, v.model = "Pair", pairOf(v.status)
			return nil
		},
		variant: func(v *visit) string {
			p := pairOf(v.status)
			if p.State == api.PairResyncing { // it has the same forms
				p.State = api.PairPaired
			}
			return p.Role + " " + p.State + " " + p.Address
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			return []part{{"pair", "pair", pairOf(v.status)}}, nil
		},
	}
}

func pairOf(st api.Status) api.Pair {
	if st.Pair == nil {
		return api.Pair{State: api.PairSingle, Role: api.PairPrimary}
	}
	return *st.Pair
}

// onlyAtPrimary reports whether this is the secondary of a pair, and the page needs the primary's
// data.
func (v *visit) onlyAtPrimary() bool {
	return pairOf(v.status).Role == api.PairSecondary && !slices.Contains([]string{"pair", "events", "system", "manual"}, v.page.nav)
}
