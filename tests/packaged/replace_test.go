package packaged

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
)

// TestReplaceStandbyHost follows standby-lost.md with and without a backup. The VM is larger than
// the whole file system of its gateway's groups.
//
//weir:full-only
func TestReplaceStandbyHost(t *testing.T) {
	l := newLab(t)
	standby, source := l.startSites()
	source.run("install -d -m 700 -o weir -g weir " + gatewayData + "{,/groups}; mount -t tmpfs -o size=2G,mode=700,uid=weir,gid=weir groups " + gatewayData + "/groups")
	source.run("printf '%s\\n' 'log_budget: 32MiB' 'epoch_bytes: 8MiB' >/etc/weir/gateway.yaml")
	source.run("weir setup source " + joinToken.FindString(standby.run("weir setup standby")))
	source.resizeData("300M")

	source.run(`head -c 4M /dev/urandom >/srv/db.raw; truncate -s 320M /srv/db.raw; qemu-io -f raw -c 'write -q -P 7 4M 316M' /srv/db.raw
		virsh define /dev/stdin <<<"<domain type='qemu'><name>db</name><memory>65536</memory><os><type>hvm</type></os><devices>
			<disk type='file'><source file='/srv/db.raw'/><target dev='vda'/></disk></devices></domain>"
		virsh start db; weir protect vm db --every 2s --standby /srv/standby`, "Local copy: none")

	source.await("weir protect list | grep 'protected.*ready'")
	source.run(`systemd-run systemd-socket-activate --listen 127.0.0.1:9 --accept --inetd /bin/sh -c 'read request; printf "HTTP/1.0 204 OK\r\n\r\n"; cat >/dev/null'`)
	source.await("weir alert add --webhook http://127.0.0.1:9/ops")
	source.run(`weir snapshot retention db-vda --keep-last 33 --keep-daily 21 --yes; weir snapshot schedule set nightly --at 02:00 --expire 14d --group db
		weir user add ann --role viewer <<<"a long enough password"`)
	standby.run("weir recovery new site --bridge br0 --set; weir cluster retention 9")
	standby.run("weir backup fetch /tmp/p1.tar")
	backup := standby.run("base64 /tmp/p1.tar")
	source.await("grep -q '\"keep_last\": 33' " + gatewayData + "/group-records/db.json")

	var former *host
	for i, backup := range []string{backup, ""} {
		next, address := l.startHost("p1"), fmt.Sprintf("10.2.0.%d", 3+i)
		next.linkTo(source, address)
		replaceStandby(standby, next, source, backup)
		source.run(fmt.Sprintf(`virsh qemu-monitor-command db --hmp 'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -q -P %d 1M 1M"'
			weir snapshot create db-vda@after; weir wait db-vda; qemu-io -r -U -f raw -c 'read -P %[1]d 1M 1M' /srv/db.raw`, 1+i))
		next.run("cksum </srv/standby/db-vda.raw", source.run("cksum </srv/db.raw"))
		source.run("weir snapshot retention db-vda; weir snapshot schedule list --group db; weir alert list --json; weir user list", "33 last", "21 daily", "nightly", "127.0.0.1:9", "ann")
		source.await("weir status --check")
		next.await("weir status --check")
		former, standby = standby, next
	}

	// The last move was a mistake.
	standby.run("systemctl stop weir-gateway weir-provider")
	source.resizeData("2G")
	source.run("weir setup source --replace-standby " + joinToken.FindString(former.run("weir setup standby")))
	source.await("weir group overwrite db || true; weir group overwrite main || true; weir status --check; weir snapshot create db-vda@back")
	source.run("weir wait db-vda; weir snapshot list db-vda", "before", "back")
	former.run("cksum </srv/standby/db-vda.raw", source.run("cksum </srv/db.raw"))
}

const gatewayData = "/var/lib/weir/gateway"

func (h *host) resizeData(size string) {
	h.run("mount -o remount,size=" + size + " " + gatewayData + "/groups")
}

// linkTo connects a further standby host to the source host.
func (h *host) linkTo(source *host, address string) {
	device := "to" + strings.ReplaceAll(address, ".", "")
	_, err := harness.Run(h.ctx, "nsenter", "--target", h.pid, "--net", "ip", "link", "add", "eth0", "type", "veth", "peer", device, "netns", source.pid)
	check(h.t, err)
	h.run("ip address add " + address + "/32 dev eth0; ip link set eth0 up; ip route add default dev eth0")
	source.run(fmt.Sprintf("ip link set %s up; ip route add %s dev %[1]s src 10.1.0.2", device, address))
}

// replaceStandby follows the runbook. The former host is lost only after the test has tried to
// leave it by mistake.
func replaceStandby(former, next, source *host, backup string) {
	page := guide.Follow(next.t, next.ctx, next.binary, "../runbooks/standby-lost.md")
	page.Through("p1", next.enter)
	page.Through("gw1", source.enter)

	if backup == "" {
		page.Take("backup restore")
	} else {
		next.run("base64 -d >p1.tar <<<'" + backup + "'")
		page.Run("backup restore")
	}

	token := joinToken.FindString(page.Run("setup standby"))
	page.Replace("TOKEN", token)
	if backup == "" {
		source.fails("weir setup source "+token, "another cluster", "--replace-standby")
	}

	source.fails("weir setup source --replace-standby "+token, "is not lost")
	source.run("weir snapshot create db-vda@before")
	former.run("systemctl stop weir-gateway weir-provider")

	// The checks of the set-up want 1 GiB of free space, which the copy must not use.
	source.run("weir protect pause db --for 1h")
	source.resizeData("2G")
	page.Run("setup source")
	source.run("weir setup source --dry-run --replace-standby "+token, unchanged)
	source.resizeData("300M")
	source.await(`weir protect show db --json >/tmp/db; grep -q '"paused"' /tmp/db; ! grep -q '"point"' /tmp/db`)
	source.run("weir protect resume db")
	source.await("weir protect list | grep 'protected.*ready'")
	page.Run("protect list")

	if backup == "" {
		next.run("weir recovery new site --bridge br0 --set")
	} else {
		next.run("weir cluster retention --json", `"days": 9`)
	}

	next.await("weir recovery check site")
	page.Run("recovery check")
	page.Run("backup config")
}
