package membership

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// siteWord matches the name of a site, a gateway or a node.
var siteWord = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

func (c clusterRights) Sites(ctx context.Context) (api.SiteList, error) {
	if c.s.proc.Role == api.RoleGateway {
		return api.SiteList{}, api.Advise(fmt.Errorf("%w: a gateway cannot list or change the sites", api.ErrUnsupported), "run the command on a provider node")
	}

	st, err := operate(ctx, c.s, cluster.CallTimeout, func(ctx context.Context, cl *rpc.Client) (*rpc.StatusReply, error) {
		return rpc.NewProviderClient(cl).Status(ctx, &rpc.StatusRequest{})
	})

	sites := map[string]api.Site{}
	for _, h := range st.GetHosts() {
		site := sites[h.GetSite()]
		site.Name = h.GetSite()
		if h.GetRole() == rights.Node {
			site.Nodes = append(site.Nodes, h.GetName())
		} else {
			site.Gateways = append(site.Gateways, h.GetName())
		}
		sites[site.Name] = site
	}

	delete(sites, "")
	out := api.SiteList{Items: []api.Site{}}
	for _, name := range slices.Sorted(maps.Keys(sites)) {
		out.Items = append(out.Items, sites[name])
	}

	return out, err
}

func (c clusterRights) ChangeSite(ctx context.Context, in api.SiteChange) (api.SiteList, error) {
	before, err := c.Sites(ctx)
	if err = cmp.Or(err, checkSiteChange(before, in)); err != nil {
		return api.SiteList{}, err
	}

	site := in.Name
	if in.Remove {
		site = ""
	}

	for role, names := range map[string][]string{rights.Gateway: in.Gateways, rights.Node: in.Nodes} {
		for _, name := range names {
			if err := c.setSite(ctx, role, name, site); err != nil {
				return api.SiteList{}, fmt.Errorf("the site of %s %s was not changed: %w", role, name, err)
			}
		}
	}

	return c.Sites(ctx)
}

func checkSiteChange(sites api.SiteList, in api.SiteChange) error {
	if len(in.Gateways)+len(in.Nodes) == 0 {
		return fmt.Errorf("%w: name at least one gateway or node", api.ErrInvalid)
	}

	for _, name := range slices.Concat([]string{in.Name}, in.Gateways, in.Nodes) {
		if !siteWord.MatchString(name) {
			return fmt.Errorf("%w: the name %.80q must have 1 to 64 letters, digits, dots, hyphens and underscores", api.ErrInvalid, name)
		}
	}

	subset := func(names, all []string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(all, name) })
	}

	hasAll := func(s api.Site) bool {
		return s.Name == in.Name && subset(in.Gateways, s.Gateways) && subset(in.Nodes, s.Nodes)
	}

	if in.Remove && !slices.ContainsFunc(sites.Items, hasAll) {
		return api.Advise(fmt.Errorf("%w: nothing was removed, because site %s does not have all of these members", api.ErrNotFound, in.Name), "%s",
			api.Step("to list the sites", "weir cluster site"))
	}

	return nil
}

func (c clusterRights) setSite(ctx context.Context, role, name, site string) error {
	_, err := operate(ctx, c.s, removalTimeout, func(ctx context.Context, cl *rpc.Client) (*rpc.HostRecord, error) {
		operator := cluster.Records{Calls: rpc.NewProviderClient(cl)}
		return operator.ChangeHost(ctx, role, name, func(h *rpc.HostRecord) error {
			h.Site = site
			return nil
		})
	})
	return err
}
