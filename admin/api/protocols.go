package api

import (
	"slices"
	"strings"
)

// The protocols over which hosts attach volumes.
const (
	ProtocolNBD   = "nbd"
	ProtocolISCSI = "iscsi"
)

// ProtocolAccess is the effect of a volume's access rules on one protocol.
type ProtocolAccess struct {
	Protocol string `json:"protocol" enum:"nbd,iscsi"`
	Open     bool   `json:"open" doc:"the daemon serves the protocol, and some host can meet the rules"`
	Text     string `json:"text" doc:"who may attach, or why nobody may"`
}

// Title returns the usual spelling of the protocol's name.
func (p ProtocolAccess) Title() string {
	if p.Protocol == ProtocolNBD {
		return "NBD"
	}
	return "iSCSI"
}

// RequiresAuth reports whether RequireAuth is present and true.
func (a Access) RequiresAuth() bool { return a.RequireAuth != nil && *a.RequireAuth }

// Admits reports whether any client of a protocol can meet the rules.
func (a Access) Admits(protocol string) bool {
	switch {
	case a.authenticates(protocol):
		return true
	case a.RequiresAuth() && a.hasCredentials():
		return false
	case len(a.Hosts) > 0:
		return true
	case len(a.Initiators) > 0:
		return protocol == ProtocolISCSI
	}
	return !a.hasCredentials()
}

// AnyAddress reports whether the hosts include all addresses of IPv4 or IPv6.
func (a Access) AnyAddress() bool {
	return slices.ContainsFunc(a.Hosts, func(e AccessEntry) bool { return strings.HasSuffix(e.Name, "/0") })
}

func (a Access) hasCredentials() bool { return len(a.Users)+len(a.TLS) > 0 }

func (a Access) authenticates(protocol string) bool {
	if protocol == ProtocolISCSI {
		return len(a.Users) > 0
	}
	return len(a.TLS) > 0
}

// Unauthenticated returns the protocol that admits hosts without credentials although the other one
// requires them, or "".
func (a Access) Unauthenticated() string {
	for _, protocol := range []string{ProtocolNBD, ProtocolISCSI} {
		if a.hasCredentials() && a.Admits(protocol) && !a.authenticates(protocol) {
			return protocol
		}
	}
	return ""
}
