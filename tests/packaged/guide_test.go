package packaged

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

var joinToken = regexp.MustCompile(`weir-join-\S+`)

func (l *lab) startSites() (standby, source *host) {
	standby, source = l.startHost("p1"), l.startHost("gw1")
	connect(standby, source, "10.2.0.2", "10.1.0.2")
	return standby, source
}

// TestGuideFromThePackage runs the commands of many-machines.md unchanged.
//
//weir:heavy
func TestGuideFromThePackage(t *testing.T) {
	testenv.Need(t, guest.DiskTools...)
	l := newLab(t)
	check(t, guest.Disk{}.Build(l.ctx, l.cache, filepath.Join(l.share, "db.raw")))
	standby, source := l.startSites()
	source.run("umask 077; qemu-img convert -O qcow2 /mnt/db.raw /var/lib/libvirt/images/db.qcow2")
	source.run("virsh define /dev/stdin <<<" + shell.Word(l.file("vm.xml")) + "; virsh start db")
	source.inGuest("db", "echo first >/history")
	source.run("stat -c %U /proc/$(</run/libvirt/qemu/db.pid)", "libvirt-qemu")

	page := guide.Follow(t, l.ctx, l.binary, "many-machines.md")
	page.Through("p1", standby.enter)
	page.Through("gw1", source.enter)

	next := func(words string) (out string) {
		l.during("running "+words, func() { out = page.Run(words) })
		testenv.Progress(t, "ran %s", words)
		return out
	}

	page.Replace("TOKEN", joinToken.FindString(next("setup standby")))
	next("setup source")
	next("protect vm")
	source.await("weir protect list | grep 'protected.*ready'")
	next("protect list")
	next("recovery new")
	next("drill")

	source.run("weir snapshot create db-vda@good")
	source.inGuest("db", "echo mistake >>/history")
	page.Replace("TIME", "good")
	next("restore")
	source.inGuest("db", "echo restored >>/history; cat /history", "first\nrestored\n")
	source.run("weir snapshot create db-vda@restored")

	source.run("ip link set eth0 down; virsh destroy db")
	standby.await("weir status | grep unreachable")
	next("failover")
	standby.inGuest("$(virsh list --persistent --name)", "echo away >>/history; cat /history", "first\nrestored\naway\n")

	source.run("ip link set eth0 up; ip route add default dev eth0; systemctl restart weir-gateway")
	next("failback")
	next("--yes")
	source.inGuest("db", "cat /history", "first\nrestored\naway\n")
	standby.await("weir recovery check site")
	next("recovery check")
}

// inGuest waits for the agent of a domain, runs a script in the guest, and syncs. The script must
// print want, if that is given.
func (h *host) inGuest(domain, script string, want ...string) {
	h.t.Helper()
	var reply struct {
		Return struct {
			PID      int
			Exited   bool
			ExitCode int
			Output   string `json:"out-data"`
		}
	}

	agent := func(command, arguments string) string {
		return "virsh qemu-agent-command " + domain + " " + shell.Word(fmt.Sprintf(`{"execute": %q, "arguments": {%s}}`, command, arguments))
	}

	call := func(command, arguments string) {
		check(h.t, json.Unmarshal([]byte(h.run(agent(command, arguments))), &reply))
	}

	h.await(agent("guest-ping", ""))
	call("guest-exec", fmt.Sprintf(`"path": "/bin/sh", "arg": ["-ec", %q], "capture-output": true`, script+"; sync"))
	testenv.Until(h.t, "the script has ended", func() bool {
		call("guest-exec-status", fmt.Sprintf(`"pid": %d`, reply.Return.PID))
		return reply.Return.Exited
	})

	out, _ := base64.StdEncoding.DecodeString(reply.Return.Output)
	if reply.Return.ExitCode != 0 || len(want) > 0 && string(out) != want[0] {
		h.t.Fatalf("%s: exit code %d and output %q, want %q", script, reply.Return.ExitCode, out, want)
	}
}
