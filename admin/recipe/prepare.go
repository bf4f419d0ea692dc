package recipe

import (
	"slices"
	"strings"
)

// LoginUnitPath is the template of the unit that keeps the login to one target, whose name is the
// instance. The steps write the file, because an iSCSI host need not have Weir's package.
const LoginUnitPath = "/etc/systemd/system/weir-login@.service"

// loginUnit is the content of that file.
//
// The distribution's own unit tries to log in for two minutes. More retries there would hold up the
// boot and every user's login. This unit counts as started at once, and keeps trying until each
// record of the target has a session. The exit code of iscsiadm cannot decide that, because with two
// paths it is that of the first one that fails or is already logged in.
//
// The distribution's unit also does not log out at a shutdown if it has failed or had nothing to do
// at boot, and it has no order with a gateway on the same computer. This unit stops after the
// users' sessions, and before the network and the gateway. Outside a shutdown, stopping it does
// nothing.
//
// The unit leaves a _netdev mount to systemd, which first stops the services that depend on it.
// systemd takes any other mount for a local one, and would unmount it only after this unit.
//
// The mount table does not show all users of a disk: a container has its own copy of a mount. So
// the unit also waits until each topmost device can be opened exclusively. Of the programs that
// every host has, only wipefs tries that, when it is given an offset. It changes nothing with
// --no-act, and no signature has the offset 1.
const loginUnit = `[Unit]
Description=Login to the Weir volume %i
Wants=network-online.target
Before=remote-fs.target libvirt-guests.service
After=network-online.target iscsid.service iscsi.service multipathd.service
After=weir-gateway.service weir-gateway2.service weir-up.service
[Install]
WantedBy=multi-user.target
[Service]
RemainAfterExit=yes
TimeoutStopSec=10min
# Repeat the login until the gateway answers on every path.
ExecStart=/bin/sh -c "count() { iscsiadm -m $$1 2>/dev/null | xargs -n 1 | grep -cxF %i; }; \
  until iscsiadm -m node -T %i --login || [ $$(count session) -ge $$(count node) ]; do sleep 5; done"
# At a shutdown, unmount the volume as soon as it is unused, and log out.
ExecStop=/bin/sh -c "systemctl is-system-running | grep -q stopping || exit 0; \
  while dirs=$$(lsblk -nro MOUNTPOINT /dev/disk/by-path/*-iscsi-%i-lun-0 | grep ^/); do \
    for dir in $$dirs; do \
      if findmnt -s -O _netdev $$dir >/dev/null && systemctl stop $$dir; then continue; fi; \
      umount $$dir; \
    done; \
    sleep 1; \
  done; \
  disk=$$(echo /dev/disk/by-path/*-iscsi-%i-lun-0); \
  for top in $$(lsblk -nrpo KNAME $$disk); do \
    lsblk -nrpo PKNAME $$disk | grep -qx $$top && continue; \
    while LC_ALL=C wipefs --no-act --offset 1 $$top 2>&1 | grep -q busy; do sleep 1; done; \
  done; \
  sync; \
  iscsiadm -m node -T %i --logout"`

// autostartUnit starts the guests whose autostart has failed. libvirt tries only once, and QEMU
// waits for a gateway only after its first connection. No order of units can help, because the
// gateway may be on another computer. A guest that was shut down has another reason than "failed".
//
// The same holds for the autostart of a storage pool. A pool that has started before its storage
// was mounted lists no volumes until it is refreshed. A pool that fails does not matter by itself.
const autostartUnit = `[Unit]
Description=Start the guests that have booted before their Weir gateway
After=libvirtd.service virtqemud.service libvirt-guests.service
[Install]
WantedBy=multi-user.target
[Service]
Environment=LC_ALL=C
Restart=on-failure
RestartSec=10
ExecStart=/bin/sh -c "guests=$$(virsh list --autostart --inactive --uuid) || exit 1; \
  for pool in $$(virsh pool-list --all --autostart --uuid); do \
    virsh pool-refresh $$pool || virsh pool-start $$pool; \
  done; \
  failed=0; \
  for guest in $$guests; do \
    virsh domstate --reason $$guest | grep -q failed || continue; \
    virsh start $$guest || failed=1; \
  done; \
  exit $$failed"`

// libvirtPreparation is not a part of an [api.AttachRecipe], whose Lines for libvirt are XML.
var libvirtPreparation = append(writeFile("/etc/systemd/system/weir-autostart.service", autostartUnit),
	"systemctl enable weir-autostart.service")

// multipathSettings make requests wait for 60 path checks, which is 5 minutes by default, while the
// gateway is unreachable. Without them, multipathd shortens the wait of open-iscsi to 5 seconds,
// and then fails the requests. See multipath.conf(5).
//
// They also name the map mpathX instead of after its WWID, which has commas on Debian. The device
// mapper escapes those in the map's name. multipathd then loses track of the map, and never uses a
// failed path again.
const multipathSettings = `devices {
  device {
    vendor "WEIR"
    product ".*"
    no_path_retry 60
    user_friendly_names yes
  }
}`

// preparations has the commands that a host needs only once, for any number of volumes.
var preparations = map[Kind][]string{
	LinuxISCSI: writeFile(LoginUnitPath, loginUnit),
	Multipath:  writeFile("/etc/multipath/conf.d/weir.conf", multipathSettings),
	Windows:    {"Set-Service MSiSCSI -StartupType Automatic; Start-Service MSiSCSI"},
	ESXi:       {"esxcli iscsi software set --enabled=true", "esxcli iscsi adapter list"},
}

// Preparation returns the commands that a kind of host needs only once. The Lines of each
// [api.AttachRecipe] begin with them, so that a [Recipe] can take them out. The caller owns the
// slice.
func Preparation(kind Kind) []string { return slices.Clone(preparations[kind]) }

// EndFstabLine ends the last line of /etc/fstab, so that a new entry does not become a part of it.
// A [Recipe] has this command only once.
const EndFstabLine = `[ ! -s /etc/fstab ] || [ -z "$(tail -c 1 /etc/fstab)" ] || echo >> /etc/fstab`

// writeFile returns the lines of the commands that write a file. The content has no single quote,
// and its format ignores indentation. A here-document would not end if it were pasted with the
// indentation of the printed steps.
func writeFile(path, content string) []string {
	dir, _, _ := strings.CutLast(path, "/")
	return slices.Concat(
		[]string{"mkdir -p " + dir, `printf '%s\n' > ` + path + " '"},
		strings.Split("  "+strings.ReplaceAll(content, "\n", "\n  "), "\n"),
		[]string{"'"})
}
