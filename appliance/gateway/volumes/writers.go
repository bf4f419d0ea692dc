package volumes

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/shell"
)

// warnIfUnchecked publishes and returns a warning if programs other than QEMU could write to the
// source of a volume unnoticed. It returns "" if they could not, or if path is "".
func warnIfUnchecked(g *group.Group, volume, path string) string {
	if path == "" || (vfs.OS{}).DetectsAllWriters(path) {
		return ""
	}
	text := fmt.Sprintf("Weir could not check whether a program other than QEMU has the source of volume %s open. "+
		"If one writes to it, the volume is inconsistent. To check, run as root: fuser -v %s", volume, shell.Word(path))
	g.Event("warning", "volume.unchecked", text)
	return text
}

// writerOf says that another program writes to a disk, as far as that can be detected, or why that
// is not known. Otherwise it returns "".
func writerOf(device string) string {
	switch err := (vfs.OS{}).CheckNoWriter(device); {
	case errors.Is(err, vfs.ErrLocked):
		return "another program, such as a running VM, writes to it"
	case err != nil:
		return "the gateway cannot open it: " + err.Error()
	}
	return ""
}
