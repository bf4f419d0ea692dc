# Runs in the guest. ISCSI and NBD are ports of the frontends on the machine outside, 10.0.2.2, which makes both volumes
# larger when somebody connects to port RESIZE, and hangs up when that is done.
node="-T iqn.2026-11.io.weir:i -p 10.0.2.2:$ISCSI,1"
iscsid
iscsiadm -m node -o new $node >/dev/null
iscsiadm -m node $node --login >/dev/null
i=0
until disk=$(ls -d /sys/class/iscsi_session/session*/device/target*/*/block/* 2>/dev/null); do
	i=$((i + 1))
	[ $i -lt 600 ]
	sleep 0.1
done
disk=${disk##*/}
nbd-client 10.0.2.2 $NBD /dev/nbd0 -N n >/dev/null
sizes() { echo "$1 iscsi=$(blockdev --getsize64 /dev/$disk) nbd=$(blockdev --getsize64 /dev/nbd0)"; }
sizes before
nc 10.0.2.2 $RESIZE </dev/null
dd if=/dev/$disk of=/dev/null bs=4096 count=1 skip=9 iflag=direct 2>/dev/null
echo "told $(dmesg | grep -c 'Capacity data has changed')"
echo 1 >/sys/block/$disk/device/rescan
nbd-client -d /dev/nbd0 >/dev/null
nbd-client 10.0.2.2 $NBD /dev/nbd0 -N n >/dev/null
sizes after
for d in $disk nbd0; do
	last=$(($(blockdev --getsize64 /dev/$d) / 4096 - 1))
	yes $d | dd of=/dev/$d bs=4096 count=1 seek=$last iflag=fullblock oflag=direct 2>/dev/null
done
nbd-client -d /dev/nbd0 >/dev/null
iscsiadm -m node $node --logout >/dev/null
