# Installs a Debian 13 with systemd, libvirt, polkit, QEMU, AppArmor and a kernel into ./root. That kernel boots from NVMe without an initramfs.
INITRD=No mmdebstrap --variant=essential --mode=root \
	--include=systemd-sysv,dbus,polkitd,passwd,libvirt-daemon-system,qemu-system-x86,qemu-utils,apparmor,iproute2 \
	--include=linux-image-cloud-amd64,tiny-initramfs \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/doc/*' --aptopt='APT::Sandbox::User "root"' \
	trixie root 'deb http://deb.debian.org/debian trixie main'
