package cluster

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore"
)

// addressBook keeps over restarts where the nodes of the cluster answer.
type addressBook struct {
	proc  *daemon.Process
	local *raftstore.Node // nil in role gateway
}

// providers are the addresses to begin with: the configured ones, and those that a gateway has learnt before. Nodes can have
// moved since the configuration was written; a name in it is looked up anew at each attempt to connect.
func (s *addressBook) providers() []string {
	list := slices.Clone(s.proc.Config.Providers)
	if s.local != nil {
		list = []string{s.local.Address()}
		if s.proc.Role == api.RoleProvider || s.local.Alone() {
			return list
		}
	}
	learnt, err := certs.Members(s.proc.Config.Data)
	if err != nil {
		s.proc.Log.Warn("where the providers were last is not known any more", "err", err)
	}
	for _, a := range learnt {
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}

// remember keeps where the members answer, of a gateway in its folder, and beside certificates that were got by joining:
// after all of them have moved the next start finds them.
func (s *addressBook) remember(addresses []string) {
	if len(addresses) == 0 {
		return
	}
	if s.proc.Role == api.RoleGateway || s.proc.Role == api.RoleAll && s.proc.Config.Listens() {
		s.keepMembers(s.proc.Config.Data, addresses)
	}
	if known, err := certs.Members(daemon.CertsDir(s.proc.Config)); err == nil && len(known) > 0 {
		s.keepMembers(daemon.CertsDir(s.proc.Config), addresses)
	}
}

func (s *addressBook) keepMembers(dir string, addresses []string) {
	known, err := certs.Members(dir)
	addresses = slices.Sorted(slices.Values(addresses))
	slices.Sort(known)
	if err == nil && slices.Equal(known, addresses) {
		return
	}
	if err := certs.SaveMembers(dir, addresses); err != nil {
		s.proc.Log.Warn("where the members of the cluster answer was not kept", "dir", dir, "err", err)
	}
}
