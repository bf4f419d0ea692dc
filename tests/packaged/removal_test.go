package packaged

import (
	"strings"
	"testing"
)

// The package is removed while the standby site is away. One adopted disk gets its latest writes.
// The other has no space for them, so the removal names it, and its advice completes it.
//
//weir:full-only
func TestRemovalCompletesOrNamesAdoptedDisks(t *testing.T) {
	standby, source := newLab(t).startSites()
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))
	source.run(`sed -i 's/^nbd:.*/nbd: 127.0.0.1:10809/' /etc/weir/gateway.yaml
		cd /var/lib/weir; mkdir roomy short; mount -t tmpfs -o size=1M tmpfs short
		truncate -s 8M roomy/lun.img short/lun.img; chown -R weir: roomy short
		systemctl restart weir-gateway
		for v in roomy short; do
			weir group create $v; weir volume create $v --group $v --adopt $PWD/$v/lun.img; weir wait $v
		done`)

	standby.run("systemctl stop weir-provider")
	source.run("for v in roomy short; do qemu-io -f raw -c 'write -P 7 0 4M' -c flush nbd://127.0.0.1/$v; done")

	const hasWrites = "qemu-io -r -f raw -c 'read -P 7 0 4M' /var/lib/weir/"
	removal := source.run("dpkg -r weir", "/var/lib/weir/short/lun.img of volume short lacks writes")
	if strings.Contains(removal, "roomy") {
		t.Errorf("the removal names a complete disk:\n%s", removal)
	}
	source.run(hasWrites + "roomy/lun.img")
	source.fails(hasWrites + "short/lun.img")

	source.run("mount -o remount,size=16M /var/lib/weir/short; dpkg -i /mnt/weir_1_amd64.deb; systemctl start weir-gateway")
	if removal := source.run("dpkg -P weir", "the data in /var/lib/weir stays"); strings.Contains(removal, "lacks writes") {
		t.Errorf("the second removal names a complete disk:\n%s", removal)
	}
	source.run(hasWrites + "short/lun.img")
}
