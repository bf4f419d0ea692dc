package attach

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// MountClone returns the advice for files of VOLUME@POINT that only a kernel can read. guestmount
// runs that kernel in a VM, so the clone's UUIDs cannot conflict with those of the host.
func MountClone(volumeAtPoint string) string {
	return api.Steps(
		api.Step("To mount a clone of the point, serve it", shell.Join("weir", "snapshot", "serve", volumeAtPoint, "--all-volumes", "--name", "files")),
		api.Step("Then mount it, with one --add for each NBD URI in that command's output", "guestmount --ro --inspector --format=raw --add URI /mnt"),
		api.Step("When you have the files", "guestunmount /mnt", "weir clone delete files"))
}
