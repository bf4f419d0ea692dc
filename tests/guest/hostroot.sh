# Installs a Debian 12 with systemd, libvirt, polkit, QEMU, AppArmor and Ceph into ./root. The packages configure themselves, as on a real host.
mmdebstrap --variant=essential --mode=root \
	--include=systemd-sysv,dbus,polkitd,libvirt-daemon-system,qemu-system-x86,qemu-utils,apparmor,iproute2 \
	--include=qemu-block-extra,ceph-mon,ceph-osd,python3-fusepy,ovmf,swtpm-tools \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/doc/*' --aptopt='APT::Sandbox::User "root"' \
	bookworm root 'deb http://deb.debian.org/debian bookworm main'
