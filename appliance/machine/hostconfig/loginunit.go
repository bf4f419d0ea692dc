package hostconfig

import (
	"github.com/weirstor/weir/target/shell"
)

// loginUnitPath is the template of the unit that keeps the login to one target, whose name is the
// instance. The steps write the file, because an iSCSI host need not have Weir's package.
const loginUnitPath = "/etc/systemd/system/weir-login@.service"

// loginUnit has the lines of that file, in groups that one command writes.
//
// The distribution's own unit tries to log in for two minutes. More retries there would hold up the
// boot and every user's login. This unit counts as started at once, and keeps trying.
//
// The distribution's unit also does not log out at a shutdown if it has failed or had nothing to do
// at boot, and it has no order with a gateway on the same computer. This unit stops after the
// users' sessions, and before the network and the gateway. Outside a shutdown, stopping it does
// nothing.
//
// The unit leaves a _netdev mount to systemd, which first stops the services that depend on it.
// systemd takes any other mount for a local one, and would unmount it only after this unit.
var loginUnit = [][]string{
	{
		"[Unit]",
		"Description=Login to the Weir volume %i",
		"Wants=network-online.target",
		"Before=remote-fs.target libvirt-guests.service",
	},
	{
		"After=network-online.target iscsid.service iscsi.service multipathd.service",
		"After=weir-gateway.service weir-gateway2.service weir-up.service",
	},
	{
		"[Install]",
		"WantedBy=multi-user.target",
		"[Service]",
		"RemainAfterExit=yes",
		"TimeoutStopSec=10min",
	},
	// iscsiadm exits with 15 if the session exists, and with 21 if the target has no record.
	{
		`ExecStart=/bin/sh -c "while :; do iscsiadm -m node -T %i --login; ` +
			`case $$? in 0|15|21) exit 0;; esac; sleep 5; done"`,
	},
	{
		`ExecStop=/bin/sh -c "systemctl is-system-running | grep -q stopping || exit 0; ` +
			`while dirs=$$(lsblk -nro MOUNTPOINT /dev/disk/by-path/*-iscsi-%i-lun-0 | grep ^/); do ` +
			`for dir in $$dirs; do ` +
			`findmnt -s -O _netdev $$dir >/dev/null && systemctl stop $$dir || umount $$dir; done; ` +
			`sleep 1; done; ` +
			`sync; iscsiadm -m node -T %i --logout"`,
	},
}

// loginUnitOf returns the name of the unit for a target. All characters of an iSCSI name are
// allowed in it.
func loginUnitOf(iqn string) string { return "weir-login@" + iqn + ".service" }

// withSystemd returns a command that does nothing on a host without systemd.
func withSystemd(command string) string { return "[ ! -d /run/systemd/system ] || " + command }

// startLoginUnit returns the commands that install the unit, and start it for a target.
func (a *attachment) startLoginUnit(iqn string) []string {
	lines := []string{"mkdir -p /etc/systemd/system; unit=" + loginUnitPath + `; : > "$unit"`}
	for _, group := range loginUnit {
		lines = append(lines, `printf '%s\n' `+shell.Join(group...)+` >> "$unit"`)
	}

	start := "systemctl enable --now "
	if a.isPoint {
		start = "systemctl start "
	}
	return append(lines, withSystemd("{ systemctl daemon-reload; "+start+shell.Word(loginUnitOf(iqn))+"; }"))
}

// stopLoginUnit returns the command that stops the unit of a target, which would otherwise log in
// again. A host that was attached with the steps of an earlier release has no such unit.
func stopLoginUnit(iqn string) string {
	return withSystemd("[ ! -e " + loginUnitPath + " ] || systemctl disable --now " + shell.Word(loginUnitOf(iqn)))
}
