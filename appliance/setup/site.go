package setup

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/setup/service"
)

const standbySite = "standby"

// joinSite puts the gateway into its node's site, because a node grants failed-over machines only
// to those gateways.
func (p *planner) joinSite(ctx context.Context) {
	gateway := p.Name
	if p.gateway.identity != nil {
		gateway = p.gateway.identity.Identity.Name
	}

	if node, err := client.New(client.Options{Data: service.Provider.Data()}); err == nil {
		defer node.Close()
		if site, _ := siteOf(ctx, node, p.Name); slices.Contains(site.Gateways, gateway) {
			return
		}
	}

	p.add(func(ctx context.Context) error {
		return atNode(ctx, service.Provider.Data(), func(ctx context.Context, node *client.Client) error {
			return addToSite(ctx, node, p.Name, gateway)
		})
	}, "Record that gateway %s is at the site of node %s, so that it may take over machines for a failback.", gateway, p.Name)
}

func addToSite(ctx context.Context, node *client.Client, nodeName, gatewayName string) error {
	site, err := siteOf(ctx, node, nodeName)
	if err != nil {
		return err
	}
	site = api.Site{Name: cmp.Or(site.Name, standbySite), Gateways: []string{gatewayName}, Nodes: []string{nodeName}}
	_, err = client.Do(ctx, node, calls.ChangeSite, calls.With[api.SiteChange]{Body: api.SiteChange{Site: site}})
	return err
}

// siteOf returns the zero Site for a node that is in none.
func siteOf(ctx context.Context, node *client.Client, name string) (api.Site, error) {
	sites, err := client.Do(ctx, node, calls.ListSites, calls.None{})
	if i := slices.IndexFunc(sites.Items, func(s api.Site) bool { return slices.Contains(s.Nodes, name) }); i >= 0 {
		return sites.Items[i], nil
	}
	return api.Site{}, err
}
