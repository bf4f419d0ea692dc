package api

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Exposure returns a warning and advice if other machines can attach a volume without
// authentication. Otherwise both are empty.
func Exposure(volume string, a Access, at Addresses) (text, action string) {
	open := at.OpenToOthers()
	if len(open) > 0 && a.Warning != "" {
		return a.Warning, RequireAuthCommand(volume)
	}
	if len(open) == 0 || !a.AnyAddress() || a.hasCredentials() {
		return "", ""
	}

	may := "read and write"
	if a.ReadOnly {
		may = "read"
	}

	return fmt.Sprintf("anyone who can reach %s may %s volume %s", strings.Join(open, " or "), may, volume),
		fmt.Sprintf("weir volume access set %s --host '' --host ADDRESS", shell.Word(volume))
}

// RequireAuthCommand returns the command that resolves Access.Warning.
func RequireAuthCommand(volume string) string {
	return "weir volume access set " + shell.Word(volume) + " --require-auth on"
}

// OpenToOthers lists the NBD and iSCSI addresses that accept remote clients without a certificate.
func (a Addresses) OpenToOthers() []string {
	all := a.ISCSIListeners
	if !a.NBDCertified {
		all = a.NBDListeners + "," + all
	}

	var open []string
	for l := range strings.SplitSeq(all, ",") {
		if rest, ok := strings.CutPrefix(l, ":"); ok {
			l = "[::]:" + rest
		}
		if at, err := netip.ParseAddrPort(l); err == nil && !at.Addr().IsLoopback() {
			open = append(open, l)
		}
	}

	return open
}
