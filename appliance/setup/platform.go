package setup

import (
	"os"

	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/setup/service"
)

// platformDirectories creates the directories for the TPMs and the firmware of machines. libvirt
// would do so only when it needs them, but the node's unit makes them writable only if they exist
// at its start.
func (p *planner) platformDirectories() {
	for _, dir := range []string{platform.System.TPMDir(), platform.System.CodeDir()} {
		if _, err := os.Stat(dir); err != nil {
			p.directory(dir, service.Account{}, 0o711, "the TPMs or the firmware of machines")
			p.node.stale = true
		}
	}
}
