package frontend

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
)

// effectiveAccess says who may attach a volume over each protocol.
func effectiveAccess(a api.Access, at api.Addresses) []api.ProtocolAccess {
	var out []api.ProtocolAccess
	rules := accessRulesOf(a)
	for _, protocol := range []string{api.ProtocolISCSI, api.ProtocolNBD} {
		p := api.ProtocolAccess{Protocol: protocol}
		onlyUnix := len(a.Hosts) > 0 && len(networksOf(a)) == 0
		switch {
		case listenersOf(protocol, at) == "":
			p.Text = "closed, because this daemon does not serve it"
		case rules.LocalOver(access.Protocol(protocol)):
			p.Open, p.Text = true, "open only to privileged clients on this computer"
		case !a.Admits(protocol) && a.RequiresAuth():
			p.Text = "closed, because the rules require authentication, and have none for this protocol"
		case !a.Admits(protocol), protocol == api.ProtocolISCSI && onlyUnix:
			p.Text = "closed, because none of the rules applies to it"
		default:
			p.Open, p.Text = true, admittedText(a, protocol, at)
		}

		out = append(out, p)
	}

	return out
}

func admittedText(a api.Access, protocol string, at api.Addresses) string {
	overISCSI := protocol == api.ProtocolISCSI
	text := "open to every host"
	if overISCSI && len(a.Initiators) > 0 {
		text = "open to the listed initiators"
	}
	if len(a.Hosts) > 0 && !a.AnyAddress() {
		text += " at the listed addresses"
	}

	switch {
	case overISCSI && len(a.Users) > 0:
		return text + ", with a CHAP secret"
	case !overISCSI && len(a.TLS) > 0:
		return text + ", with a listed certificate"
	case !overISCSI && at.NBDCertified:
		return text + ", with any accepted certificate"
	}

	return text + ", without authentication"
}

// bypassWarning returns api.Access.Warning. A Unix socket does not count, because its mode
// authenticates the client.
func bypassWarning(volume string, a api.Access, at api.Addresses) string {
	who := strings.Join(networksOf(a), ", ")
	if who == "" && len(a.Hosts) > 0 {
		return ""
	}

	who = "hosts at " + cmp.Or(who, "any address")
	switch protocol := a.Unauthenticated(); {
	case protocol == api.ProtocolNBD && at.NBD != "" && !at.NBDCertified:
		return fmt.Sprintf("volume %s requires CHAP over iSCSI, but %s can attach it over NBD without a secret", volume, who)
	case protocol == api.ProtocolISCSI && at.ISCSI != "":
		return fmt.Sprintf("volume %s requires a certificate over NBD, but %s can attach it over iSCSI without a secret", volume, who)
	}

	return ""
}

func networksOf(a api.Access) (names []string) {
	for _, e := range a.Hosts {
		if e.Name != access.Unix {
			names = append(names, e.Name)
		}
	}
	return names
}

func listenersOf(protocol string, at api.Addresses) string {
	if protocol == api.ProtocolNBD {
		return at.NBDListeners
	}
	return at.ISCSIListeners
}
