package port

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// meantPrefix begins the name of a protocol that nobody speaks. Who speaks Raft to a node offers it in the TLS handshake beside the real
// one, with the UUID of the server that is meant. Builds that do not know it pass it over.
const meantPrefix = "weir-raft-to/"

// meaning is what is offered in a handshake with a server; nothing where its ID has no UUID.
func meaning(server raft.ServerID) []string {
	if _, id, ok := strings.Cut(string(server), "/"); ok {
		return []string{meantPrefix + id}
	}
	return nil
}

// addressee is the server that answers Raft at a port; none before Raft runs.
type addressee struct{ id atomic.Pointer[raft.ServerID] }

// meant returns an error when a handshake offers these protocols and means another server. A peer that does not say whom it means is
// let in.
func (a *addressee) meant(protocols []string) error {
	for _, p := range protocols {
		if !strings.HasPrefix(p, meantPrefix) {
			continue
		}
		id := a.id.Load()
		if id == nil || meaning(*id)[0] != p {
			return fmt.Errorf("another server was meant: %s", strings.TrimPrefix(p, meantPrefix))
		}
	}
	return nil
}

// AnswerAs names the server of Raft that answers at this port.
func (p *Port) AnswerAs(id raft.ServerID) { p.server.id.Store(&id) }

// NodeName is the node name in a server ID.
func NodeName(m raft.Server) string {
	name, _, _ := strings.Cut(string(m.ID), "/")
	return name
}

// meeting splits an address of ServerAddr: the server that must answer, "" for any, and HOST:PORT.
func meeting(address raft.ServerAddress) (server raft.ServerID, hostPort string) {
	i := strings.LastIndexByte(string(address), '@')
	if i < 0 {
		return "", string(address)
	}
	return raft.ServerID(address[:i]), string(address[i+1:])
}
