# Installs a Debian 13 host that attaches volumes into ./root. Its kernel boots from NVMe without an initramfs. Its network is ifupdown,
# which takes the interfaces down at a shutdown.
INITRD=No mmdebstrap --variant=essential --mode=root \
	--include=systemd-sysv,dbus,udev,kmod,iproute2,ifupdown,e2fsprogs,open-iscsi,multipath-tools \
	--include=linux-image-cloud-amd64,tiny-initramfs \
	--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--dpkgopt='path-exclude=/usr/share/doc/*' --aptopt='APT::Sandbox::User "root"' \
	trixie root 'deb http://deb.debian.org/debian trixie main'
