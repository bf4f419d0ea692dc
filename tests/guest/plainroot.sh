# Installs a Debian 12 with systemd and no libvirt into ./root. It also has what a host needs to attach volumes, LVM, and a kernel that
# boots from NVMe without an initramfs.
INITRD=No mmdebstrap --variant=essential --mode=root \
	--include=systemd-sysv,dbus,udev,kmod,iproute2,e2fsprogs,open-iscsi,multipath-tools,lvm2,fdisk \
	--include=linux-image-cloud-amd64,tiny-initramfs \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/doc/*' --aptopt='APT::Sandbox::User "root"' \
	bookworm root 'deb http://deb.debian.org/debian bookworm main'
