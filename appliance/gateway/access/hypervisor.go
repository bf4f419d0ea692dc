package access

import (
	"net/netip"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
)

// MissingHypervisorRule returns the host that a volume's rules must admit before QEMU on this
// computer can write to a clone of the volume through the NBD listener. The result is empty if no
// rule is missing, and for a wildcard listener, at which QEMU's address is not known.
func (t *Table) MissingHypervisorRule(volume ident.UUID, listener string) (host string) {
	qemu, host := Client{Protocol: NBD, Process: 1}, Unix
	if !strings.HasPrefix(listener, "unix:") {
		at, err := netip.ParseAddrPort(listener)
		if err != nil || at.Addr().IsUnspecified() {
			return ""
		}
		qemu, host = Client{Protocol: NBD, Addr: at.Addr(), Privileged: true}, at.Addr().String()
	}

	rules := t.Rules(volume)
	if readOnly, err := rules.check("", qemu); err != nil || readOnly {
		return host
	}
	return ""
}
