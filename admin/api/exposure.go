package api

import (
	"fmt"
	"net/netip"
	"strings"
)

// Exposure says in words that other machines may attach a volume without being asked who they are, and what to do about it. Both
// are empty when they may not.
func Exposure(volume string, a Access, at Addresses) (text, action string) {
	open := at.OpenToOthers()
	if len(open) == 0 || len(a.Hosts)+len(a.Initiators)+len(a.Users)+len(a.TLS) > 0 {
		return "", ""
	}
	may := "read and write"
	if a.ReadOnly {
		may = "read"
	}
	return fmt.Sprintf("everybody who reaches %s may %s volume %s", strings.Join(open, " or "), may, volume),
		fmt.Sprintf("weir volume access set %s --host ADDRESS", volume)
}

// OpenToOthers lists where the NBD server and the iSCSI target take clients of other machines without a certificate.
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

// NewVolumesExposed says the same as Exposure where no volume is known; at is what OpenToOthers returns.
func NewVolumesExposed(at []string) string {
	return "everybody who reaches " + strings.Join(at, " or ") + " may read and write each volume until it has access rules: weir volume access set"
}
