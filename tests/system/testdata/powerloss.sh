# Runs in the guest. /dev/vda takes the file system of the data directory, /dev/vdb what dm-log-writes records of it. The
# machine outside, 10.0.2.2, says at port CONTROL when to mark the record and when to end. Power is never really lost here:
# the record is replayed outside.
export DM_DISABLE_UDEV=1
dmsetup create weir --table "0 $(blockdev --getsz /dev/vda) log-writes /dev/vda /dev/vdb"
mkfs.ext4 -q -J size=8 -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 /dev/mapper/weir
mkdir -p /data
mount -t ext4 /dev/mapper/weir /data
sync
dmsetup message weir 0 mark mounted
/weir up --data /data/weir --nbd 10.0.2.15:10809 --iscsi 10.0.2.15:3260 --admin 127.0.0.1:8480 \
	--epoch 300ms --log-budget 64M --epoch-bytes 2M --volume a:8M --volume b:8M >/tmp/weir.log 2>&1 &
weir=$!
i=0
until [ -f /data/weir/run/addresses.json ]; do
	i=$((i + 1))
	[ $i -lt 900 ] && kill -0 $weir || { cat /tmp/weir.log; exit 1; }
	sleep 0.1
done
for v in a b; do /weir volume access set $v --host all --sharing on --data /data/weir >/dev/null; done
cat >/agent <<'AGENT'
#!/usr/bin/sh
echo ready
while read word text; do
	[ "$word" = mark ] || exit 0
	dmsetup message weir 0 mark $text && echo done
done
AGENT
chmod +x /agent
nc 10.0.2.2 $CONTROL -e /agent || true
kill -0 $weir || { cat /tmp/weir.log; exit 1; }
kill -9 $weir
wait $weir || true
umount /data
dmsetup remove weir
