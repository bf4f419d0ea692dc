package hostconfig

import (
	"net/url"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// unknownAddress stands for the address of a gateway that only the host knows.
const unknownAddress = "GATEWAY_ADDRESS"

// DetachVolume returns the commands that detach a volume from each kind of host, without losing a
// write. They do not depend on the gateway's address. iqn is the volume's target name.
func DetachVolume(volume, iqn string) []api.HostSteps {
	a := attachment{export: volume, elsewhere: true}
	return a.detachSteps(iqn)
}

// targetOf returns the target name in an iSCSI URI.
func targetOf(u *url.URL) string {
	iqn, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return iqn
}

// detachSteps leaves out the hosts that use iSCSI if iqn is empty.
func (a *attachment) detachSteps(iqn string) (steps []api.HostSteps) {
	recipes := a.nbdRecipes("nbd://" + unknownAddress + ":10809/")
	if iqn != "" {
		u := &url.URL{Host: unknownAddress + ":3260"}
		recipes = append(recipes, a.openISCSI(iqn, u), a.multipath(iqn, u), a.windows(iqn, u), a.esxi(iqn, u))
	}
	for _, r := range recipes {
		if len(r.Detach) > 0 {
			steps = append(steps, api.HostSteps{Volume: a.export, On: hostKinds[r.ID], Detach: r.Detach})
		}
	}
	return steps
}

// hostKinds has a short heading for each recipe that attaches a disk.
var hostKinds = map[string]string{
	"linux-iscsi": "Linux over iSCSI",
	"multipath":   "Linux with dm-multipath",
	"linux-nbd":   "Linux over NBD",
	"windows":     "Windows",
	"esxi":        "ESXi",
	"qemu":        "QEMU",
	"libvirt":     "libvirt",
}
