package packaged

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	unchanged = "Nothing needs to be changed."
	asNobody  = "setpriv --reuid nobody --regid nogroup --clear-groups "
	asQEMU    = "setpriv --reuid libvirt-qemu --regid libvirt-qemu --clear-groups "
)

// TestSetUp covers what the manual's page does not: mistakes, repetition, repair, who can read a
// machine, and the purge.
//
//weir:full-only
func TestSetUp(t *testing.T) {
	standby, source := newLab(t).startSites()
	standby.run("weir setup standby --dry-run", "Create /srv/standby")
	standby.fails("weir setup standby --standby /var/lib", "not empty")
	standby.fails(asNobody+"weir setup standby", "as root")
	standby.run("test ! -e /srv/standby; test -z \"$(ls /etc/weir)\"")
	token := joinToken.FindString(standby.run("umask 077; weir setup standby --standby /data/disks"))
	standby.run("weir setup standby --dry-run", unchanged)
	standby.fails("weir setup source "+token, "runs a provider node")
	standby.expectFindings()

	source.fails("weir setup source", "needs a token")
	source.fails("weir setup source --name p1 "+token, "already has a gateway p1")
	source.run("weir cluster join --data /tmp/other --name gw2 " + token)
	source.run("weir setup source " + token)
	source.run("weir setup source --dry-run "+token, unchanged)
	source.run("weir setup standby --dry-run", "in addition to its present role", "weir-gateway2")
	source.run("weir status", "weir gw1 (gateway): ok")
	source.fails(asNobody+"env HOME=/ weir status", "not authorized")
	standby.run("weir status; weir protect list", "weir p1 (provider")
	standby.expectPorts("*:3260", "*:3270", "*:8481", "127.0.0.1:8479", "127.0.0.1:8480")
	source.expectPorts("127.0.0.1:8480")

	// This VM is created after the set-up, in a private directory, and is shut off.
	source.run(`umask 077; mkdir /home/vms; head -c 1M /dev/urandom >/home/vms/late.raw
		virsh define /dev/stdin <<<"<domain type='qemu'><name>late</name><memory>16384</memory><os><type>hvm</type></os><devices>
			<disk type='file'><source file='/home/vms/late.raw'/><target dev='vda'/></disk></devices></domain>"
		weir protect vm late --standby /data/disks`)

	standby.await("sha256sum /data/disks/late-vda.raw | grep " + strings.Fields(source.run("sha256sum /home/vms/late.raw"))[0])
	source.expectFindings()

	checkRepair(standby, source)
	checkClosedPoints(standby, source)

	// The first attached volume opens the port that the set-up has left closed.
	source.run("weir volume create web 8M --protect; weir volume attach web", "iscsi: :3260", "Restart weir-gateway", "/data/disks/web-", "10.1.0.2:3260")
	source.run("weir wait web; weir setup source --dry-run", "on 1 disk", unchanged)
	standby.fails("weir volume create web 8M --protect", "not a source host")

	standby.run("dpkg -P weir; test -s /data/disks/late-vda.raw")
	standby.fails("{ id -Gn weir | tr ' ' -; ls -R /etc/systemd/system; cat /etc/apparmor.d/local/abstractions/libvirt-qemu; } | grep weir-")
}

// checkRepair breaks each part of the set-up. It also opens NBD ports, as a setting that the repair
// must keep.
func checkRepair(standby, source *host) {
	source.run("rm -r /etc/systemd/system/weir-gateway.service.d; systemctl disable weir-gateway")
	source.expectFindings("images", "scratch", "service")
	source.run("gpasswd -d weir libvirt; rmdir /var/lib/weir-scratch; ip route del default")
	source.expectFindings("libvirt", "ports", "service")
	source.run("ip route add default dev eth0; sed -i 's/^nbd:.*/nbd: 0.0.0.0:10809/' /etc/weir/gateway.yaml; weir setup source")

	standby.run("chmod 700 /data/disks /var/lib/weir-clones")
	standby.expectFindings("clones", "standby")
	standby.run("sed -i 's/^serve_nbd:.*/serve_nbd: 0.0.0.0:10809/' /etc/weir/provider.yaml; weir setup standby", "Restart weir-provider")
}

func checkClosedPoints(standby, source *host) {
	const read, closed = "qemu-io -r -f raw -c 'read 0 4k' nbd://", "closed to other computers and users"
	standby.await("weir snapshot list late-vda")
	end := regexp.MustCompile(`"end": *(\d+)`).FindStringSubmatch(standby.run("weir snapshot list late-vda --json"))[1]
	standby.run("weir snapshot serve late-vda@" + end + " --name copy")
	source.await(read + "127.0.0.1/late-vda@" + end)

	for _, c := range []struct {
		server, other   *host
		address, export string
	}{{source, standby, "10.1.0.2", "/late-vda@" + end}, {standby, source, "10.2.0.2", "/late-vda@copy"}} {
		c.server.run(read + "127.0.0.1" + c.export)
		c.server.fails(asNobody+read+"127.0.0.1"+c.export, closed)
		c.other.fails(read+c.address+c.export, closed)
	}

	standby.run(asQEMU + read + "127.0.0.1/late-vda@copy")
	source.fails(asQEMU+read+"127.0.0.1/late-vda@"+end, closed)

	standby.run("systemctl restart weir-provider")
	source.fails(read+"10.2.0.2/late-vda@copy", closed)
	standby.run("weir volume access set late-vda --host 10.1.0.2")
	source.run(read + "10.2.0.2/late-vda@copy")
}

// expectFindings checks which of weir doctor's checks warn or fail. It ignores those about the
// computer that runs the container.
func (h *host) expectFindings(want ...string) {
	h.t.Helper()
	var findings []struct{ Check, Level, Text string }
	out, _ := h.try("weir doctor --json 2>/dev/null")
	check(h.t, json.Unmarshal([]byte(out), &findings))

	var failed []string
	for _, f := range findings {
		if (f.Level == "warning" || f.Level == "error") && !slices.Contains([]string{"clock", "disk", "limits"}, f.Check) {
			h.t.Log(f)
			failed = append(failed, f.Check)
		}
	}

	if slices.Sort(failed); !slices.Equal(failed, want) {
		h.t.Errorf("on %s, the checks %q fail, want %q", h.name, failed, want)
	}
}

func (h *host) expectPorts(want ...string) {
	h.t.Helper()
	if open := strings.Fields(h.run("ss -Hltn | awk '{print $4}' | sort")); !slices.Equal(open, want) {
		h.t.Errorf("%s listens at %q, want %q", h.name, open, want)
	}
}
