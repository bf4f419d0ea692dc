# Unpacks a small Debian with systemd, LVM, initramfs-tools and dracut into ./root, and a newer kernel into ./update. The packages are not
# configured, which would take three times as long. The arguments are the packages of the old and the new kernel.
old=$1 new=$2
mkdir -p debs/partial root/usr/bin root/usr/sbin root/usr/lib root/usr/lib64 update/usr/lib
for dir in bin sbin lib lib64; do ln -s usr/$dir root/$dir; done
ln -s usr/lib update/lib
apt="apt-get -qq -o Dir::State::status=/dev/null -o Dir::Cache=$PWD/debs -o Dir::Cache::archives=$PWD/debs -o Dir::Cache::pkgcache=pkgcache.bin
	-o Debug::NoLocking=1 -o APT::Sandbox::User=root"
$apt install -y --download-only --no-install-recommends base-files base-passwd bash busybox coreutils dash debianutils diffutils dpkg dracut-core \
	findutils grep gzip ifupdown initramfs-tools libc-bin lvm2 mawk mount sed systemd systemd-sysv udev usr-is-merged util-linux zstd
$apt download "$old" "$new"

unpack() {
	dpkg-deb --fsys-tarfile "$1" | tar -x -C "$2" --keep-directory-symlink --exclude=./usr/share/doc --exclude=./usr/share/man \
		--exclude=./usr/share/locale --exclude=./usr/share/info --exclude=gconv --exclude=hwdb.d --exclude=bash-completion
}
rm -f debs/perl* debs/libperl* debs/debconf_* debs/passwd_* debs/libdb5*
for deb in debs/*.deb; do unpack "$deb" root; done

# kernel PACKAGE DIR keeps only the modules that the server or its copy needs.
kernel() {
	unpack "$1"_*.deb "$2"
	find "$2/usr/lib/modules" -name '*.ko*' |
		grep -Ev '/(virtio(|_ring|_pci.*|_blk|_net)|(net_)?failover|vmxnet3|bonding|tls|dm-mod|efivarfs|autofs4|fat|vfat|nls_(cp437|ascii))\.ko' | xargs rm
	find "$2/usr/lib/modules" -type d -empty -delete
	depmod -b "$2" "${1#linux-image-}"
}
kernel "$old" root
kernel "$new" update
rm -r debs ./*.deb update/lib

cd root
cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
ln -s mawk usr/bin/awk
mkdir -p var/lib/dpkg
ldconfig -r .
systemd-sysusers --root="$PWD"

# Both generators make a small initramfs without virtio, as they do on a physical server when they include only its drivers.
printf '%s\n' MODULES=list BUSYBOX=n COMPRESS=zstd COMPRESSLEVEL=1 RESUME=none >etc/initramfs-tools/conf.d/small
rm usr/share/initramfs-tools/hooks/fsck usr/share/initramfs-tools/hooks/thermal
printf '%s\n' 'dracutmodules+=" base dash dm fs-lib lvm rootfs-block udev-rules "' 'hostonly=no' 'compress="zstd -1"' 'early_microcode=no' \
	'do_strip=no' 'do_hardlink=no' 'nofscks=yes' >etc/dracut.conf.d/small.conf
