package port

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// targetPrefix is the prefix of a pseudo-protocol that names the intended Raft server. A Raft
// client offers it in the TLS handshake, followed by the server's UUID, along with the real
// protocol. Builds that do not know it ignore it.
const targetPrefix = "weir-raft-to/"

// targetProtocols returns the pseudo-protocol to offer when dialing server, or nil if the server's
// ID has no UUID.
func targetProtocols(server raft.ServerID) []string {
	if _, id, ok := strings.Cut(string(server), "/"); ok {
		return []string{targetPrefix + id}
	}
	return nil
}

// serverID holds the ID of the Raft server behind a port. It is unset until Raft starts.
type serverID struct{ id atomic.Pointer[raft.ServerID] }

// checkTarget returns an error if the offered protocols name another server. A peer that names no
// server is accepted.
func (a *serverID) checkTarget(protocols []string) error {
	for _, p := range protocols {
		if !strings.HasPrefix(p, targetPrefix) {
			continue
		}
		id := a.id.Load()
		if id == nil || targetProtocols(*id)[0] != p {
			return fmt.Errorf("the connection is intended for another server: %s", strings.TrimPrefix(p, targetPrefix))
		}
	}
	return nil
}

// SetServerID sets the ID of the Raft server behind this port.
func (p *Port) SetServerID(id raft.ServerID) { p.server.id.Store(&id) }

// NodeName is the node name in a server ID.
func NodeName(m raft.Server) string {
	name, _, _ := strings.Cut(string(m.ID), "/")
	return name
}

// splitTarget splits an address of the form [ID@]HOST:PORT, as returned by a
// raft.ServerAddressProvider. server is "" if any server may answer.
func splitTarget(address raft.ServerAddress) (server raft.ServerID, hostPort string) {
	id, hostPort, found := strings.CutLast(string(address), "@")
	if !found {
		return "", string(address)
	}
	return raft.ServerID(id), hostPort
}
