#!/bin/bash
# Called by mmdebstrap with the root file system, before it is packed, and the work folder of build.sh.
set -euo pipefail
root=$1 work=$2
here=$(dirname "$(realpath "$0")")
# Not the kernel for clouds: it has no driver for SATA, nor for the network cards that VirtualBox and QEMU give by default.
kernel=$(APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-[^ ]*\)$/\1/p' | head -n 1)
mkdir -p "$work/debs" "$work/kernel"
# The kernel's package would bring the tools that make an initramfs; only its files are wanted.
(cd "$work/debs" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download -q "$kernel")
dpkg-deb -x "$work"/debs/linux-image-*.deb "$work/kernel"
cp "$work"/kernel/boot/vmlinuz-* "$work/vmlinuz"
mkdir -p "$root/usr/lib/modules" "$root/boot/weir"
"$here/modules.sh" "$work/kernel" "$root" "$here"/{modules,drivers,kept}

chroot "$root" systemd-sysusers
: >"$root/etc/machine-id"
echo weir >"$root/etc/hostname"
ln -sf /run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
# What the roles do not wait for does not hold up the start: name resolution, time and the power button come beside them.
for unit in systemd-resolved systemd-timesyncd; do
	sed -i -e '/^Before=/s/sysinit.target\|network.target//g' -e 's/^WantedBy=.*/WantedBy=multi-user.target/' \
		-e 's/^\[Unit\]$/&\nAfter=network-online.target/' "$root/usr/lib/systemd/system/$unit.service"
done
chroot "$root" systemctl -q disable systemd-resolved systemd-timesyncd
chroot "$root" systemctl -q enable systemd-networkd systemd-networkd-wait-online systemd-resolved systemd-timesyncd weir-setup weir-welcome weir-confirm weir-console@tty1 weir-console@ttyS0 \
	weir-up weir-gateway weir-provider
# shellcheck disable=SC2046 # one unit a word
chroot "$root" systemctl -q mask $(grep -v '^#' "$here/masked")
grep -v '^#' "$here/removed" | while read -r path; do
	rm -rf "$root"/$path # may be a pattern
done
chroot "$root" passwd -q -l root
{
	chroot "$root" dpkg-query -W -f '${Package}\t${Version}\t${Architecture}\t${source:Package}\n'
	for deb in "$work"/debs/*.deb; do
		dpkg-deb -W --showformat='${Package}\t${Version}\t${Architecture}\t${source:Package}\n' "$deb"
	done
} | sort -u >"$work/packages"
rm -rf "$root"/var/cache/apt/* "$root"/var/lib/apt/lists/* "$root"/var/log/* "$root"/var/cache/ldconfig/aux-cache "$root"/tmp/* "$root"/var/cache/debconf/*-old "$root"/var/lib/dpkg/*-old
