package appliance

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/replicate/rpc"
)

// accessToWire puts a volume's rules into a message, secrets included.
func accessToWire(v access.Volume) *rpc.VolumeAccess {
	entries := func(list []access.Entry) (out []*rpc.AccessEntry) {
		for _, e := range list {
			out = append(out, &rpc.AccessEntry{Name: e.Name, ReadOnly: e.ReadOnly})
		}
		return out
	}
	r := v.Rules
	m := &rpc.VolumeAccess{Volume: v.ID[:], Name: v.Name, Revision: r.Revision, ReadOnly: r.ReadOnly, Sharing: r.Sharing,
		Hosts: entries(r.Hosts), Initiators: entries(r.Initiators), Tls: entries(r.TLS)}
	for _, u := range r.Users {
		m.Users = append(m.Users, &rpc.AccessEntry{Name: u.Name, ReadOnly: u.ReadOnly, Secret: string(u.Secret)})
	}
	if u := r.Mutual; u != nil {
		m.Mutual = &rpc.AccessEntry{Name: u.Name, Secret: string(u.Secret)}
	}
	return m
}

// accessFromWire is the reverse; the rules themselves are checked by the table that takes them.
func accessFromWire(m *rpc.VolumeAccess) (access.Volume, error) {
	id, err := rpc.ToUUID(m.GetVolume())
	if err = errors.Join(err, config.CheckVolumeName(m.GetName())); err != nil {
		return access.Volume{}, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}
	entries := func(list []*rpc.AccessEntry) (out []access.Entry) {
		for _, e := range list {
			out = append(out, access.Entry{Name: e.GetName(), ReadOnly: e.GetReadOnly()})
		}
		return out
	}
	r := access.Rules{Revision: m.GetRevision(), ReadOnly: m.GetReadOnly(), Sharing: m.GetSharing(),
		Hosts: entries(m.GetHosts()), Initiators: entries(m.GetInitiators()), TLS: entries(m.GetTls())}
	for _, u := range m.GetUsers() {
		r.Users = append(r.Users, access.User{Name: u.GetName(), ReadOnly: u.GetReadOnly(), Secret: access.Secret(u.GetSecret())})
	}
	if u := m.GetMutual(); u != nil {
		r.Mutual = &access.User{Name: u.GetName(), Secret: access.Secret(u.GetSecret())}
	}
	return access.Volume{ID: id, Name: m.GetName(), Rules: r}, nil
}
