package frontend

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/iscsi"
)

// Access implements admin.Access.
func (s *Servers) Access(_ context.Context, volume string) (api.Access, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return api.Access{}, err
	}
	id, _, err := s.ruleOwner(volume)
	if err != nil {
		return api.Access{}, err
	}
	return describeAccess(s.admission.table.Rules(id)), nil
}

// SetAccess implements admin.Access.
func (s *Servers) SetAccess(ctx context.Context, volume string, in api.Access) (api.Access, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return api.Access{}, err
	}
	id, name, err := s.ruleOwner(volume)
	if err != nil {
		return api.Access{}, err
	}
	if len(in.TLS) > 0 && !s.proc.VerifiesTLSClients() {
		return api.Access{}, api.Advise(fmt.Errorf("%w: rules of client certificates, and this daemon knows no authority of clients: nobody could attach", api.ErrInvalid),
			"start it with --nbd-tls require (or allow) and --nbd-tls-clients FILE")
	}
	r, err := s.admission.table.Set(ctx, id, name, accessRulesOf(in))
	if err != nil {
		return api.Access{}, apierr.Wrap(err)
	}
	s.proc.Event("info", "access.changed", fmt.Sprintf("access rules of volume %s were changed, to revision %d", name, r.Revision))
	for _, g := range s.groups.Serving() {
		if _, err := g.Volume(id.String()); err == nil || g.Home.Had(id.String()) {
			g.AccessSender.Sync(ctx)
		}
	}
	return describeAccess(r), nil
}

// ruleOwner finds a volume by name or UUID; of deleted volumes the points may still be there, and so are the rules.
func (s *Servers) ruleOwner(volume string) (ident.UUID, string, error) {
	if !s.proc.HasGateway() {
		return clonedVolume(s.clones.CloneDevices(), volume)
	}
	_, v, err := s.groups.Volume(volume)
	if err == nil {
		return v.ID().UUID, v.Name(), nil
	}
	if ids := s.admission.table.Find(volume); len(ids) == 1 {
		return ids[0], volume, nil
	}
	return ident.UUID{}, "", err
}

func accessRulesOf(in api.Access) access.Rules {
	r := access.Rules{Initiators: entriesAs[access.Entry](in.Initiators), TLS: entriesAs[access.Entry](in.TLS),
		Hosts: entriesAs[access.Entry](in.Hosts), ReadOnly: in.ReadOnly, Sharing: in.Sharing, Revision: in.Revision}
	for _, u := range in.Users {
		r.Users = append(r.Users, access.User{Name: u.Name, ReadOnly: u.ReadOnly, Secret: access.Secret(u.Secret)})
	}
	if in.Mutual != nil {
		r.Mutual = &access.User{Name: in.Mutual.Name, Secret: access.Secret(in.Mutual.Secret)}
	}
	return r
}

// entriesAs converts between the entries of the API and those of the table, which have the same fields.
func entriesAs[To, From access.Entry | api.AccessEntry](in []From) []To {
	var out []To
	for _, e := range in {
		out = append(out, To(e))
	}
	return out
}

// describeAccess leaves the secrets out.
func describeAccess(r access.Rules) api.Access {
	out := api.Access{Initiators: entriesAs[api.AccessEntry](r.Initiators), TLS: entriesAs[api.AccessEntry](r.TLS),
		Hosts: entriesAs[api.AccessEntry](r.Hosts), ReadOnly: r.ReadOnly, Sharing: r.Sharing, Revision: r.Revision}
	for _, u := range r.Users {
		out.Users = append(out.Users, api.AccessUser{Name: u.Name, ReadOnly: u.ReadOnly})
	}
	if r.Mutual != nil {
		out.Mutual = &api.AccessUser{Name: r.Mutual.Name}
	}
	return out
}

// iscsiAccess is what the iSCSI target itself checks of the rules of a volume; attachISCSI checks the rest.
func iscsiAccess(r access.Rules) iscsi.Access {
	var out iscsi.Access
	for _, e := range r.Initiators {
		out.Initiators = append(out.Initiators, e.Name)
	}
	for _, u := range r.Users {
		out.Users = append(out.Users, iscsi.Credential{Name: u.Name, Secret: string(u.Secret)})
	}
	if r.Mutual != nil {
		out.Mutual = &iscsi.Credential{Name: r.Mutual.Name, Secret: string(r.Mutual.Secret)}
	}
	if !r.Opens(access.ISCSI) {
		out.Hosts = []netip.Prefix{{}} // holds no address: the target is not shown either
	}
	for _, e := range r.Hosts {
		if p, err := access.Prefix(e.Name); err == nil {
			out.Hosts = append(out.Hosts, p)
		}
	}
	if len(r.Hosts) > 0 && len(out.Hosts) == 0 {
		out.Hosts = []netip.Prefix{{}}
	}
	return out
}
