#!/bin/busybox sh
# Replaces the guest's first process, and starts the systemd on its disk.
/bin/busybox mkdir -p /proc /dev /new
/bin/busybox mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in $(cat /modules/order); do insmod /modules/$module; done
ip link set eth0 up
ip addr add 10.0.2.15/24 dev eth0
mount -t ext4 -o noatime /dev/vda /new
exec /bin/busybox switch_root /new /lib/systemd/systemd --unit=test.service
