package web

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	sitesEvery = 2 * time.Second

	// sitesPatience keeps the cluster page usable while the cluster has no majority.
	sitesPatience = time.Second
)

// sitesView lists the sites of the cluster, and the gateways that are in none.
type sitesView struct {
	Known      bool
	Sites      []api.Site
	Gateways   []string // that have joined the cluster
	Unassigned []string
}

func (v *visit) managesSites() bool { return v.atNode() && v.viewer.MayAdminister() }

func sitesOf(ctx context.Context, v *visit) sitesView {
	view, _ := cachedCall(v, "sites", sitesEvery, func() (sitesView, error) { // an error leaves them unknown
		ctx, cancel := context.WithTimeout(ctx, sitesPatience)
		defer cancel()
		return readSites(ctx, v.site.opt.Source)
	})
	return view
}

func readSites(ctx context.Context, source Source) (sitesView, error) {
	sites, err := source.Sites(ctx)
	if err != nil {
		return sitesView{}, err
	}

	certificates, err := source.Certificates(ctx)
	if err != nil {
		return sitesView{}, err
	}

	view := sitesView{Known: true, Sites: sites.Items}
	for _, c := range certificates.Items {
		if c.Role == "gateway" && c.State == "accepted" {
			view.Gateways = append(view.Gateways, c.Name)
		}
	}

	slices.Sort(view.Gateways)
	view.Gateways = slices.Compact(view.Gateways)
	view.Unassigned = slices.DeleteFunc(slices.Clone(view.Gateways), func(name string) bool {
		return slices.ContainsFunc(sites.Items, func(s api.Site) bool { return slices.Contains(s.Gateways, name) })
	})
	return view, nil
}
