# Builds and changes the disk of a Server. It runs in an empty directory and in its own mount namespace.
# The arguments are the step, the directory of server_root.sh, the disk, and the kernel's arguments.
step=$1 packages=$2 disk=$3 arguments=$4
mib=1048576
boot_at=6 boot_size=70 lvm_at=76 root_size=136 # MiB; LVM's first extent starts after 1 MiB

mount_all() {
	mkdir root
	mount -o loop,offset=$(((lvm_at + 1) * mib)),sizelimit=$((root_size * mib)) "$disk" root
	mkdir -p root/boot root/dev root/proc root/var/tmp
	mount -o loop,offset=$((boot_at * mib)),sizelimit=$((boot_size * mib)) "$disk" root/boot
	mount -t proc proc root/proc
	mount -t tmpfs tmp root/var/tmp
	mount -t tmpfs dev root/dev
	cp -a /dev/null /dev/zero /dev/urandom /dev/fd /dev/stdout /dev/stderr root/dev
}

# boot_with RELEASE makes a kernel the one that GRUB starts.
boot_with() {
	ln -sf "vmlinuz-$1" root/boot/vmlinuz
	ln -sf "initrd.img-$1" root/boot/initrd.img
	umount -R root
}

partition() {
	truncate -s $((lvm_at + root_size + 2))M "$disk"
	sfdisk --quiet --no-tell-kernel "$disk" <<-END
		label: gpt
		start=1MiB, size=1MiB, type=21686148-6449-6E6F-744E-656564454649
		size=4MiB, type=U
		size=${boot_size}MiB, type=L
		size=$((root_size + 1))MiB, type=V
	END
	loop=$(losetup --find --show --offset ${lvm_at}M --sizelimit $((root_size + 1))M "$disk")
	trap 'losetup -d $loop' EXIT
	export LVM_SYSTEM_DIR=$PWD/lvm
	vgcreate --driverloaded n --devices "$loop" server "$loop"
	lvcreate --driverloaded n --devices "$loop" -an -Zn -Wn -n root -L ${root_size}M server
	pvid=$(pvs --driverloaded n --devices "$loop" --noheadings -o pv_uuid | tr -d ' -')
	unset LVM_SYSTEM_DIR
	losetup -d "$loop"
	trap - EXIT
	mke2fs -qF -t ext4 -b 4096 -m 0 -N 128 -L boot -E offset=$((boot_at * mib)),nodiscard,assume_storage_prezeroed=1 "$disk" ${boot_size}M
	mke2fs -qF -t ext4 -b 4096 -J size=4 -N 8192 -E offset=$(((lvm_at + 1) * mib)),nodiscard,assume_storage_prezeroed=1 "$disk" ${root_size}M
}

install_grub() {
	printf '%s\n' 'search.fs_label boot root' "linux /vmlinuz root=/dev/mapper/server-root ro rd.lvm.vg=server $arguments" 'initrd /initrd.img' boot >grub.cfg
	modules="part_gpt ext2 search_label linux boot"
	grub-mkimage -O i386-pc -o core -c grub.cfg -p / $modules biosdisk
	dd if=/usr/lib/grub/i386-pc/boot.img of="$disk" bs=440 count=1 conv=notrunc
	dd if=core of="$disk" bs=1M seek=1 conv=notrunc
	# The boot sector loads sector 2048, which loads the rest of GRUB from sector 2049.
	printf '\000\010' | dd of="$disk" bs=1 seek=92 conv=notrunc
	printf '\001\010' | dd of="$disk" bs=1 seek=$((mib + 500)) conv=notrunc
	mkdir -p EFI/BOOT
	grub-mkimage -O x86_64-efi -o EFI/BOOT/BOOTX64.EFI -c grub.cfg -p / $modules efi_gop
	mkfs.vfat -C esp 4096
	mcopy -s -i esp EFI ::
	dd if=esp of="$disk" bs=1M seek=2 conv=notrunc
}

# put FILE LINE... writes a file below /etc.
put() {
	file=root/etc/$1
	shift
	mkdir -p "${file%/*}"
	printf '%s\n' "$@" >"$file"
}

configure() {
	mkdir root/boot/efi
	put machine-id 0123456789abcdef0123456789abcdef
	put fstab '/dev/mapper/server-root / ext4 noatime 0 0' '/dev/nvme0n1p3 /boot ext4 noatime 0 0' \
		'/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_server-part2 /boot/efi vfat ro 0 0'
	put lvm/lvm.conf 'devices { use_devicesfile = 1 }' 'activation { monitoring = 0 }'
	wwid=nvme.1b36-736572766572-51454d55204e564d65204374726c-00000001 # the vendor, serial number and model
	put lvm/devices/system.devices VERSION=1.1.1 "IDTYPE=sys_wwid IDNAME=$wwid DEVNAME=/dev/nvme0n1p4 PVID=$pvid PART=4"
	put network/interfaces 'auto ens18' 'iface ens18 inet static' 'address 10.0.2.15/24'
	put systemd/network/card.network '[Match]' Name=eno3 '[Network]' Address=10.0.30.5/24
	put systemd/network/bond.netdev '[NetDev]' Name=bond0 Kind=bond '[Bond]' Mode=active-backup
	put systemd/network/bond.network '[Match]' Name=bond0 '[Network]' Address=10.0.40.5/24
	put systemd/network/members.network '[Match]' 'Name=eno1 eno2' '[Network]' Bond=bond0
	put systemd/system/shell.service '[Service]' 'ExecStart=/bin/busybox nc -ll -p 23 -e /bin/sh'
	put systemd/system/web.service '[Service]' 'ExecStartPre=/sbin/lvm vgs server' 'ExecStart=/bin/busybox httpd -f -p 80 -h /srv' Restart=always
	mkdir -p root/srv root/mnt root/usr/local/sbin

	# An emulated machine is slow, so it starts only what it needs, and waits longer.
	put systemd/system.conf '[Manager]' DefaultDeviceTimeoutSec=10min DefaultTimeoutStartSec=10min DefaultStandardOutput=journal+console
	units=root/usr/lib/systemd/system
	rm -r $units/sysinit.target.wants $units/multi-user.target.wants $units/timers.target.wants
	find $units-generators ! -type d ! -name '*fstab*' -delete
	ln -s /lib/systemd/system/multi-user.target root/etc/systemd/system/default.target
	put systemd/system/sysinit.target.d/test.conf '[Unit]' 'Wants=systemd-udevd.service systemd-udev-trigger.service'
	put systemd/system/multi-user.target.d/test.conf '[Unit]' 'Wants=networking.service systemd-networkd.service shell.service web.service'
	put systemd/system/systemd-udev-trigger.service.d/test.conf '[Service]' ExecStart= 'ExecStart=udevadm trigger -c add -s pci -s virtio -s block -s net'
}

case $step in
build)
	partition
	install_grub
	mount_all
	cp -a "$packages/root/boot" "$packages/root/etc" "$packages/root/usr" "$packages/root/var" "$packages/root/"*bin "$packages/root/"lib* root
	mkdir root/run root/sys root/tmp
	configure
	release=$(ls root/usr/lib/modules)
	chroot root /etc/kernel/postinst.d/initramfs-tools "$release"
	boot_with "$release"
	;;
update)
	mount_all
	cp -a "$packages/update/." root
	release=$(ls "$packages/update/usr/lib/modules")
	chroot root dracut --quiet "/boot/initrd.img-$release" "$release"
	boot_with "$release"
	;;
esac
