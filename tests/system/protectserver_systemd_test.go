package system

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// Scripts for the guest. systemd runs as the first process of a PID namespace, with empty targets
// and without a journal.
const (
	prepareSystemd = `mount -t tmpfs run /run
		mkdir -p /usr/lib/systemd/system/service.d /etc/systemd/system; cd /usr/lib/systemd/system
		for name in sysinit basic network-online multi-user; do printf '[Unit]\nAllowIsolate=yes\n' >$name.target; done
		printf '[Service]\nStandardOutput=append:/run/agent.log\n' >service.d/log.conf` + "\n"
	startSystemd = `container=test unshare -pfm --mount-proc /lib/systemd/systemd --unit=multi-user.target >>/run/agent.log 2>&1 &
		until [ -e /run/systemd/private ]; do kill -0 $!; sleep 0.1; done
		cat /proc/$!/task/$!/children >/run/init` + "\n"
	findAgent = `until agent=$(ps | awk '/weir-protect protect server --ru[n]/ {print $1; exit}') && [ "$agent" ]; do sleep 0.1; done
		echo $agent >/run/agent` + "\n"
)

// underSystemd runs a script in the namespaces of systemd.
func (r *serverRig) underSystemd(script string) string {
	r.t.Helper()
	return r.sh("nsenter -t $(cat /run/init) -m -p sh -e <<'END'\n" + script + "\nEND")
}

// TestProtectServerUnderSystemd checks that the installed unit thaws the file systems, restarts the
// agent, starts it at boot, and is removed with it.
//
//weir:heavy
func TestProtectServerUnderSystemd(t *testing.T) {
	recipe := guest.Default
	recipe.Programs, recipe.Packages = []string{"mke2fs", "systemctl", "/lib/systemd/systemd"}, []string{"busybox-static", "e2fsprogs", "systemd", "libc6"}
	r := newServerRig(t, recipe, upSpec(t), "1s")
	r.boot()
	r.sh(prepareSystemd + startSystemd)
	wants(t, r.underSystemd(r.enroll+" --max-pause 1m"), "The agent is running as weir-protect.service")
	r.await("the first copy is a recovery point", func(p api.Protection) bool { return p.Point != nil })

	r.throttle(5, 0) // The agent freezes only if the writer overtakes its reads, and the writer is slow on a busy machine.
	r.startWriter()
	r.sh(findAgent + stopInFreeze + "kill -9 $(cat /proc/$agent/task/*/children) $agent")
	testenv.Progress(t, "the agent was killed during a freeze")
	r.throttle(0, serverWrites)
	r.sh(awaitThaw)
	r.awaitPoint("the agent and its freezer were killed")

	r.sh(`kill -9 $(cat /run/init); while pidof systemd weir-protect; do sleep 0.1; done
		rm -r /run/systemd /run/weir-protect /sys/fs/bpf/weir-protect` + "\n" + startSystemd)
	r.awaitPoint("a new start of systemd")

	r.sh(killWriter + findAgent)
	r.weir("protect", "stop", "db")
	r.sh("while [ -e /proc/$(cat /run/agent)/exe ] || find /run/systemd -name '*weir*' | grep -q .; do sleep 0.1; done")
	r.awaitRemoval()

	if units := r.underSystemd("systemctl list-units --all --no-pager"); strings.Contains(units, "weir") {
		t.Errorf("systemd still has the unit:\n%s", units)
	}
}
