package frontend

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/iscsi"
)

// Access implements admin.Access.
func (s *Servers) Access(_ context.Context, volume string) (api.Access, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return api.Access{}, err
	}
	id, name, err := s.ruleOwner(volume)
	if err != nil {
		return api.Access{}, err
	}
	return s.describeRules(name, s.admission.table.Rules(id)), nil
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
		return api.Access{}, api.Advise(fmt.Errorf("%w: the rules require client certificates, but this daemon has no certificate authority for clients, so no host could attach", api.ErrInvalid),
			"start it with --nbd-tls require (or allow) and --nbd-tls-clients FILE")
	}

	set := s.admission.table.Set
	if in.KeepSessions != nil && *in.KeepSessions {
		set = s.admission.table.SetKeepingSessions
	}

	r, err := set(ctx, id, name, changedRules(s.admission.table.Rules(id), in))
	if err != nil {
		return api.Access{}, apierr.Wrap(err)
	}

	s.proc.Event("info", "access.changed", fmt.Sprintf("access rules of volume %s were changed, to revision %d", name, r.Revision))
	for _, g := range s.groups.Serving() {
		if _, err := g.Volume(id.String()); err == nil || g.Home.Had(id.String()) {
			g.AccessSender.Sync(ctx)
		}
	}

	out := s.describeRules(name, r)
	if out.Warning != "" {
		s.proc.Event("warning", "access.open", api.Step(out.Warning+"; to restrict it", api.RequireAuthCommand(name)))
	}
	return out, nil
}

// changedRules returns the rules that a request asks for, where the volume now has old.
func changedRules(old access.Rules, in api.Access) access.Rules {
	r := accessRulesOf(in)

	// Another change, such as that of sharing, does not confirm the hosts. The first rule of another
	// kind replaces them, because they would keep the other protocol open.
	r.Unconfirmed = in.Unconfirmed && old.Unconfirmed && slices.Equal(r.Hosts, old.Hosts)
	if narrowed := r.Confirmed(); !narrowed.Empty() {
		r = narrowed
	}

	// A secret closes the protocol that cannot check it. Only a protocol that was open beside a secret
	// stays so, because hosts may be using it.
	if in.RequireAuth == nil && len(r.Users)+len(r.TLS) > 0 {
		wasOpen := describeAccess(old).Unauthenticated() != ""
		staysLocal := old.OnlyUsers() && !old.RequireAuth && r.OnlyUsers()
		r.RequireAuth = !wasOpen && !staysLocal
	}

	r.BypassConfirmed = old.BypassConfirmed || in.RequireAuth != nil
	return r
}

func (s *Servers) describeRules(name string, r access.Rules) api.Access {
	a := describeAccess(r)
	at := s.proc.Addresses()
	a.Protocols, a.Warning = effectiveAccess(a, at), bypassWarning(name, a, at)
	return a
}

// ruleOwner finds the ID and name under which a volume's rules are stored. A deleted volume keeps
// its rules, because its points may still exist.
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
	r := access.Rules{
		Initiators:  entriesAs[access.Entry](in.Initiators),
		TLS:         entriesAs[access.Entry](in.TLS),
		Hosts:       entriesAs[access.Entry](in.Hosts),
		ReadOnly:    in.ReadOnly,
		Sharing:     in.Sharing,
		Revision:    in.Revision,
		RequireAuth: in.RequiresAuth(),
	}

	for _, u := range in.Users {
		r.Users = append(r.Users, access.User{Name: u.Name, ReadOnly: u.ReadOnly, Secret: access.Secret(u.Secret)})
	}

	if in.Mutual != nil {
		r.Mutual = &access.User{Name: in.Mutual.Name, Secret: access.Secret(in.Mutual.Secret)}
	}
	return r
}

// entriesAs converts between the entries of the API and those of the table, which have the same
// fields.
func entriesAs[To, From access.Entry | api.AccessEntry](in []From) []To {
	var out []To
	for _, e := range in {
		out = append(out, To(e))
	}
	return out
}

// describeAccess converts rules for the API, without their secrets.
func describeAccess(r access.Rules) api.Access {
	out := api.Access{
		Initiators:  entriesAs[api.AccessEntry](r.Initiators),
		TLS:         entriesAs[api.AccessEntry](r.TLS),
		Hosts:       entriesAs[api.AccessEntry](r.Hosts),
		ReadOnly:    r.ReadOnly,
		Sharing:     r.Sharing,
		Revision:    r.Revision,
		LocalOnly:   r.Empty(),
		Unconfirmed: r.Unconfirmed,
	}

	if r.RequireAuth {
		out.RequireAuth = new(true)
	}

	for _, u := range r.Users {
		out.Users = append(out.Users, api.AccessUser{Name: u.Name, ReadOnly: u.ReadOnly})
	}

	if r.Mutual != nil {
		out.Mutual = &api.AccessUser{Name: r.Mutual.Name}
	}
	return out
}

// iscsiAccess returns the part of a volume's rules that the iSCSI target checks itself. AttachISCSI
// checks the rest.
func iscsiAccess(r access.Rules) iscsi.Access {
	out := iscsi.Access{Hidden: r.Empty() || (r.OnlyUsers() && !r.RequireAuth)}
	for _, e := range r.Initiators {
		out.Initiators = append(out.Initiators, e.Name)
	}

	for _, u := range r.Users {
		out.Users = append(out.Users, iscsi.Credential{Name: u.Name, Secret: string(u.Secret)})
	}

	if r.Mutual != nil {
		out.Mutual = &iscsi.Credential{Name: r.Mutual.Name, Secret: string(r.Mutual.Secret)}
	}
	if !r.Allows(access.ISCSI) {
		out.Hosts = []netip.Prefix{{}} // matches no address, which also hides the target from discovery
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

// nodeAccess receives, at a provider node, the access rules that gateways send for clones.
type nodeAccess struct{ s *Servers }

// NewNodeAccess returns the receiver of access rules for the servers of a provider node.
func NewNodeAccess(s *Servers) raftstore.CloneAccess { return nodeAccess{s} }

// openNodeAccess opens a provider node's copy of the access rules that gateways have sent.
func openNodeAccess(s *daemon.Process) (*access.Table, error) {
	dir := filepath.Join(s.Config.Data, "access")
	table, err := access.OpenCopy(s.Files, dir, func(text string) { s.Event("warning", "provider.repaired", text) })
	if err != nil {
		return nil, api.Advise(err, "move the directory %s away and start again; clones are closed to other computers until their gateways have sent the rules again", dir)
	}
	return table, nil
}

// SetAccess implements raftstore.CloneAccess.
func (n nodeAccess) SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
	if err := n.s.proc.CheckStarted(); err != nil {
		return nil, apierr.ToRPC(err)
	}

	group, err1 := rpc.ToUUID(r.GetGroup())
	gateway, err2 := rpc.ToUUID(r.GetGateway())
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}

	var volumes []access.Volume
	for _, m := range r.GetVolumes() {
		v, err := access.FromWire(m)
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, v)
	}

	table := n.s.admission.table
	if n.s.proc.HasGateway() { // role all serves only its own groups, by its own rules
		return &rpc.SetAccessReply{}, table.StoreGroup(group, r)
	}

	changed, err := table.StoreAndCopy(ctx, group, gateway, r, volumes)
	if err != nil {
		return nil, apierr.ToRPC(apierr.Wrap(err))
	}

	reply := &rpc.SetAccessReply{Changed: len(changed) > 0}
	if reply.Changed {
		n.s.proc.Log.Info("a gateway has sent access rules", "group", group, "volumes", changed)
	}

	for _, v := range volumes {
		if !attachable(table.Rules(access.Key(group, v.ID)), n.s.proc.Addresses(), n.s.proc.VerifiesTLSClients()) {
			reply.Shut = append(reply.Shut, v.Name)
		}
	}

	return reply, nil
}

// GroupSettings implements raftstore.CloneAccess.
func (n nodeAccess) GroupSettings(_ context.Context, r *rpc.GroupSettingsRequest) (*rpc.GroupSettingsReply, error) {
	if err := n.s.proc.CheckStarted(); err != nil {
		return nil, apierr.ToRPC(err)
	}

	group, err := rpc.ToUUID(r.GetGroup())
	if err != nil {
		return nil, err
	}

	var volumes []ident.UUID
	for _, b := range r.GetVolumes() {
		id, err := rpc.ToUUID(b)
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, id)
	}

	stored, err := n.s.admission.table.LoadGroup(group, volumes)
	if errors.Is(err, access.ErrDamaged) { // a retry cannot help; the gateway recognizes a reply without Stored
		n.s.proc.Event("warning", "access.damaged", fmt.Sprintf("this node cannot give the settings of group %s to its gateway: %v", group, err))
		err = nil
	}

	return &rpc.GroupSettingsReply{Stored: stored}, err
}

// attachable reports whether any client could meet the rules at a machine's servers.
func attachable(r access.Rules, at api.Addresses, knowsTLSClients bool) bool {
	return at.ISCSIListeners != "" && r.Allows(access.ISCSI) || at.NBDListeners != "" && r.Allows(access.NBD) && (len(r.TLS) == 0 || knowsTLSClients)
}

// accessKey returns the key under which a node stores the rules of a clone's volume.
func accessKey(d *clone.Device) ident.UUID { return access.Key(d.Group().UUID, d.Spec().ID.UUID) }

// clonedVolume finds the rule key of a volume that has a clone at this node. name is VOLUME or
// VOLUME@CLONE.
func clonedVolume(served []*clone.Device, name string) (key ident.UUID, volume string, err error) {
	volume, _, _ = strings.Cut(name, "@")
	served = slices.DeleteFunc(served, func(d *clone.Device) bool { return d.Name() != name && d.Spec().Name != name })
	if len(served) == 0 {
		return key, "", api.Advise(fmt.Errorf("%w: this is a provider, and serves no clone of volume %q", api.ErrUnsupported, name), "ask the gateway")
	}
	key = accessKey(served[0])
	if slices.ContainsFunc(served, func(d *clone.Device) bool { return accessKey(d) != key }) {
		return key, "", api.Advise(fmt.Errorf("%w: clones of several volumes called %s are served here", api.ErrConflict, name), "name one, such as %s", served[0].Name())
	}
	return key, volume, nil
}
