package packaged

import (
	"regexp"
	"testing"
)

// TestSitesProtectEachOther gives two hosts both roles, in opposite orders, and opens their
// consoles. A VM moves to the other host and back.
//
//weir:full-only
func TestSitesProtectEachOther(t *testing.T) {
	a, b := newLab(t).startSites()
	first := a.run("weir setup standby", "http://127.0.0.1:8480/", "weir setup standby --console")
	b.run("weir setup source --console "+joinToken.FindString(first), "https://10.1.0.2:8480/")
	second := b.run("weir setup standby --console=dr.example", "https://dr.example:8479/", "https://dr.example:8478/")
	last := a.run("weir setup source --console "+joinToken.FindString(second), "https://10.2.0.2:8478/")
	a.expectPorts("*:3260", "*:3270", "*:8478", "*:8481", "127.0.0.1:8479", "127.0.0.1:8480")

	a.run(regexp.MustCompile(`weir user add .*`).FindString(last)+" <<<'a long password'", "admin is admin")
	token := regexp.MustCompile(`weir_\S+`).FindString(a.run("weir token create laptop --role viewer --service source"))
	fingerprint := regexp.MustCompile(`fingerprint: (\S+)`).FindStringSubmatch(last)[1]
	b.run("WEIR_TOKEN="+token+" weir status --admin https://10.2.0.2:8478 --fingerprint "+fingerprint, "weir p1 (gateway)")

	for _, h := range []*host{a, b} {
		h.run("weir setup standby --dry-run", unchanged)
		h.run("weir setup source --console --dry-run", unchanged)
		h.run(`head -c 1M /dev/urandom >/var/lib/libvirt/images/vm.raw
			virsh define /dev/stdin <<<"<domain type='qemu'><name>vm</name><memory>32768</memory><os><type>hvm</type></os><devices>
				<disk type='file'><source file='/var/lib/libvirt/images/vm.raw'/><target dev='vda'/></disk></devices></domain>"
			weir protect vm --all`)
	}

	const hash = "sha256sum </var/lib/libvirt/images/vm.raw"
	for h, other := range map[*host]*host{a: b, b: a} {
		other.await("sha256sum /srv/standby/vm-vda.raw | grep " + h.run(hash)[:64])
	}

	b.run("weir machine list --json", "https://10.2.0.2:8478/")

	a.await("weir protect list | grep ready")
	b.run("weir recovery new site --set")
	b.run("weir migrate cutover --plan site; virsh domstate p1-vm", "shut off")
	b.run("weir protect vm --all", "a recovery plan has defined it")
	b.run("weir failback --plan site")
	a.fails("weir failback --plan site", "add --yes")
	a.run("weir failback --plan site --yes; virsh domstate vm", "done", "shut off")
	b.fails("virsh domstate p1-vm")
	a.run("dpkg -P weir")
	a.fails("{ ls -R /etc/systemd/system; systemctl list-units --state=active; } | grep weir-")
}
