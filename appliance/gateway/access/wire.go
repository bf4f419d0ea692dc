package access

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/replicate/rpc"
)

// ToWire encodes a volume's rules, including their secrets.
func (v Volume) ToWire() *rpc.VolumeAccess {
	entries := func(list []Entry) (out []*rpc.AccessEntry) {
		for _, e := range list {
			out = append(out, &rpc.AccessEntry{Name: e.Name, ReadOnly: e.ReadOnly})
		}
		return out
	}

	r := v.Rules
	m := &rpc.VolumeAccess{
		Volume:      v.ID[:],
		Name:        v.Name,
		Revision:    r.Revision,
		ReadOnly:    r.ReadOnly,
		Sharing:     r.Sharing,
		Hosts:       entries(r.storedHosts()),
		Initiators:  entries(r.Initiators),
		Tls:         entries(r.TLS),
		RequireAuth: r.RequireAuth,
	}

	if !v.Author.IsZero() {
		m.Author = v.Author[:]
	}

	for _, u := range r.Users {
		m.Users = append(m.Users, &rpc.AccessEntry{Name: u.Name, ReadOnly: u.ReadOnly, Secret: string(u.Secret)})
	}

	if u := r.Mutual; u != nil {
		m.Mutual = &rpc.AccessEntry{Name: u.Name, Secret: string(u.Secret)}
	}
	return m
}

// FromWire decodes the rules that a gateway has sent. The table validates them.
func FromWire(m *rpc.VolumeAccess) (Volume, error) {
	id, err := rpc.ToUUID(m.GetVolume())
	if err = errors.Join(err, config.CheckVolumeName(m.GetName())); err != nil {
		return Volume{}, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}

	entries := func(list []*rpc.AccessEntry) (out []Entry) {
		for _, e := range list {
			out = append(out, Entry{Name: e.GetName(), ReadOnly: e.GetReadOnly()})
		}
		return out
	}

	r := Rules{
		Revision:    m.GetRevision(),
		ReadOnly:    m.GetReadOnly(),
		Sharing:     m.GetSharing(),
		Initiators:  entries(m.GetInitiators()),
		TLS:         entries(m.GetTls()),
		RequireAuth: m.GetRequireAuth(),
	}
	r.setStoredHosts(entries(m.GetHosts()))

	for _, u := range m.GetUsers() {
		r.Users = append(r.Users, User{Name: u.GetName(), ReadOnly: u.GetReadOnly(), Secret: Secret(u.GetSecret())})
	}

	if u := m.GetMutual(); u != nil {
		r.Mutual = &User{Name: u.GetName(), Secret: Secret(u.GetSecret())}
	}

	v := Volume{ID: id, Name: m.GetName(), Rules: r}
	if len(m.GetAuthor()) > 0 {
		v.Author, err = rpc.ToUUID(m.GetAuthor())
	}
	return v, err
}
