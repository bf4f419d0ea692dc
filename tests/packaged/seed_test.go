package packaged

import (
	"strings"
	"testing"
)

// TestSeedFromThePackage gives the sandboxed node an image that only root may read, on a disk that
// is mounted after its start.
//
//weir:full-only
func TestSeedFromThePackage(t *testing.T) {
	standby, source := newLab(t).startSites()
	standby.run("mount --make-rshared /") // as systemd does outside of containers
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))
	const image = "umask 077; head -c 8M /usr/bin/weir >/root/web.raw; "
	standby.run(image + `mkdir -p /media/usb; mount -t tmpfs -o mode=700 usb /media/usb
		qemu-img convert -O qcow2 /root/web.raw /media/usb/web.qcow2`)
	standby.fails("weir seed add /root/web.raw", "may not see")
	standby.run("weir seed add /media/usb/web.qcow2")

	source.run(image + `mv /root/web.raw /var/lib/libvirt/images
		virsh define /dev/stdin <<<"<domain type='qemu'><name>web</name><memory>16384</memory><os><type>hvm</type></os><devices>
			<disk type='file'><source file='/var/lib/libvirt/images/web.raw'/><target dev='vda'/></disk></devices></domain>"
		weir protect vm web`)

	standby.await("sha256sum /srv/standby/web-vda.raw | grep " + strings.Fields(standby.run("sha256sum /root/web.raw"))[0])
	standby.await("weir seed list | grep 'no seeds'")
	standby.run("umount /media/usb")
	source.run("sent=$(</sys/class/net/eth0/statistics/tx_bytes); echo $sent; test $sent -lt 1000000")
}
