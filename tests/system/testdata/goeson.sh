# Runs in the guest. /dev/vdb has the file system of the data directory; power is cut at any time.
await_orders
mkdir -p /data
mount -t ext4 /dev/vdb /data
df /data
echo "volume_hosts: all" >/up.yaml
/weir up --config /up.yaml --data /data/weir --nbd 10.0.2.15:10809 --iscsi 10.0.2.15:3260 --admin off \
	--log-budget 64M --epoch-bytes 4M --replication off --volume n:2M --volume i:2M $FLAGS 2>&1
