# Local disks of a running machine go over to volumes: one behind device-mapper, by a mirror, one of LVM, by pvmove. ISCSI is the
# port of the frontend. vda and vdb are local; sda and sdb are volumes d and l.
export DM_DISABLE_UDEV=1 LVM_SUPPRESS_FD_WARNINGS=1
mkdir -p /etc/lvm
echo 'activation { udev_sync=0 udev_rules=0 } devices { use_devicesfile=0 } global { use_lvmpolld=0 }' >/etc/lvm/lvm.conf
for c in pvcreate pvmove pvs vgcreate vgextend vgreduce vgs lvcreate; do ln -s "$(which lvm)" /usr/local/bin/$c; done
iscsid
for v in d l; do
	node="-T iqn.2026-11.io.weir:$v -p 10.0.2.2:$ISCSI,1"
	iscsiadm -m node -o new $node >/dev/null
	iscsiadm -m node $node --login >/dev/null
	i=0
	while [ "$(ls /sys/block | grep -c '^sd')" -lt "$([ $v = d ] && echo 1 || echo 2)" ]; do
		i=$((i + 1))
		[ $i -lt 600 ]
		sleep 0.1
	done
done

# work DIR writes files, one after the other, until /stop is there; each write is waited for.
work() {
	n=0
	while [ ! -e /stop ]; do
		n=$((n + 1))
		dd if=/dev/urandom of=$1/f$((n % 20)) bs=64k count=3 conv=fsync 2>/dev/null || { echo "a write failed"; break; }
		echo $n >$1.new
		mv $1.new $1.written
	done
}
# goes_on DIR waits for two more writes.
goes_on() {
	w=$(cat $1.written)
	i=0
	while [ "$(cat $1.written)" -lt $((w + 2)) ]; do
		i=$((i + 1))
		[ $i -lt 600 ]
		sleep 0.1
	done
}
sums() { (cd $1 && sha256sum f*) | md5sum; }

dmsetup create data --table "0 $(blockdev --getsz /dev/vda) linear /dev/vda 0"
dmsetup create volume --table "0 $(blockdev --getsz /dev/sda) linear /dev/sda 0"
mkfs.ext4 -q /dev/mapper/data
mkdir /mnt/d /mnt/l
mount -t ext4 /dev/mapper/data /mnt/d
echo 0 >/mnt/d.written
work /mnt/d &
worker=$!
goes_on /mnt/d
/weir-mirror finish data 2>/dev/null && exit 1
/weir-mirror dm data /dev/vdb 2>/dev/null && exit 1 # it is smaller
/weir-mirror dm data /dev/mapper/volume
goes_on /mnt/d

# The volume fails: the machine goes on with its own disk, and the mirror is begun anew.
dmsetup suspend --noflush --nolockfs volume
dmsetup load volume --table "0 $(blockdev --getsz /dev/sda) error"
dmsetup resume volume
i=0
while /weir-mirror status data | grep -q 'AA$'; do
	goes_on /mnt/d
	i=$((i + 1))
	[ $i -lt 100 ]
done
goes_on /mnt/d
/weir-mirror wait data 2>/dev/null && exit 1
/weir-mirror cancel data
goes_on /mnt/d
dmsetup load volume --table "0 $(blockdev --getsz /dev/sda) linear /dev/sda 0"
dmsetup suspend --nolockfs volume
dmsetup resume volume
FORCE=1 /weir-mirror dm data /dev/mapper/volume
/weir-mirror wait data
goes_on /mnt/d
touch /stop
wait $worker
umount /mnt/d
cmp /dev/mapper/data-local /dev/mapper/volume
rm /stop
mount -t ext4 /dev/mapper/data /mnt/d
work /mnt/d &
worker=$!
goes_on /mnt/d
/weir-mirror finish data
goes_on /mnt/d
touch /stop
wait $worker
before=$(sums /mnt/d)
umount /mnt/d
dmsetup remove data
dmsetup remove data-local
dmsetup remove volume
mount -t ext4 -o ro /dev/sda /mnt/d # the volume alone
[ "$before" = "$(sums /mnt/d)" ]
umount /mnt/d
echo "dm $(cat /mnt/d.written) writes"

rm /stop
vgcreate -q vg /dev/vdb >/dev/null
lvcreate -q -y -Wn -Zn -l 100%FREE -n lv vg >/dev/null
mkfs.ext4 -q /dev/vg/lv
mount -t ext4 /dev/vg/lv /mnt/l
echo 0 >/mnt/l.written
work /mnt/l &
worker=$!
goes_on /mnt/l
/weir-mirror lvm vg /dev/sda 2>/dev/null && exit 1 # it holds something
/weir-mirror lvm vg /dev/sdb >/dev/null
goes_on /mnt/l
touch /stop
wait $worker
[ "$(pvs --noheadings -o pv_name -S vg_name=vg | tr -d ' ')" = /dev/sdb ]
umount /mnt/l
e2fsck -fn /dev/vg/lv >/dev/null 2>&1
echo "lvm $(cat /mnt/l.written) writes"
