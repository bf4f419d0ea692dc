package packaged

import (
	"strings"
	"testing"
)

// TestTPMAndFirmwareInTheSandboxes checks that the packaged services can carry a TPM and a
// firmware, and that swtpm and QEMU can use the files under their own users. The guest only halts;
// TestSealedSecret has one that uses the TPM.
//
//weir:heavy
func TestTPMAndFirmwareInTheSandboxes(t *testing.T) {
	standby, source := newLab(t).startSites()
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))

	source.run(`cd /var/lib/libvirt/images; truncate -s 1M web.raw; truncate -s 128K vars.fd; tr '\0' '\364' <vars.fd >code.fd; chmod 644 code.fd
		virsh define /dev/stdin <<<"<domain type='qemu'><name>web</name><memory unit='MiB'>32</memory><features><acpi/></features>
		<os><type>hvm</type><loader type='pflash' readonly='yes'>$PWD/code.fd</loader><nvram>$PWD/vars.fd</nvram></os><devices>
		<disk type='file'><source file='$PWD/web.raw'/><target dev='vda'/></disk><tpm><backend type='emulator' version='2.0'/></tpm></devices></domain>"
		virsh start web; weir protect vm web --standby /srv/standby`)

	source.await("weir protect list | grep '^web .*protected.*ready'")
	id := strings.TrimSpace(source.run("virsh domuuid web"))
	expectWhole := func(h *host) {
		h.run("virsh dumpxml "+id, "<tpm", "/var/lib/libvirt/boot/weir-", " id='")
		h.run("! grep -rs manufacturing /var/log/swtpm") // libvirt has not created a new TPM
	}

	source.run("weir snapshot create web-vda@good; virsh destroy web; virsh undefine web --nvram; rm /var/lib/libvirt/images/code.fd")
	source.run("grep -rl manufacturing /var/log/swtpm | xargs rm")
	source.run("weir restore web --at good --start --yes")
	expectWhole(source)

	standby.run("weir recovery new site --bridge br0 --set")
	standby.await("weir recovery check site")
	source.run("systemctl stop weir-gateway")
	standby.run("weir failover --plan site --force")
	expectWhole(standby)
}
