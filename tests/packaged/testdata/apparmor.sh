# Protects a VM with two disks that was already running and confined before the set-up. $token and $address are those of the node.
trap '[ $? = 0 ] || { dmesg | grep DENIED | tail; journalctl -n 20 -o cat; }' EXIT
cd /var/lib/libvirt/images
(umask 077; truncate -s 1M a.raw b.raw)
virsh define /dev/stdin <<<"<domain type='qemu'><name>db</name><memory>16384</memory><os><type>hvm</type></os><devices>
	<disk type='file'><source file='$PWD/a.raw'/><target dev='vda'/></disk>
	<disk type='file'><source file='$PWD/b.raw'/><target dev='vdb'/></disk></devices></domain>"
virsh start --paused db
grep '^libvirt-.* (enforce)' "/proc/$(</run/libvirt/qemu/db.pid)/attr/current"
fill() { virsh qemu-monitor-command db --hmp "qemu-io -d /machine/peripheral/virtio-disk$1/virtio-backend \"write -P $2 0 1M\""; }

weir setup source "$token" --address "$address"
fill 0 1
weir protect vm db --every 1h
until weir protect list | grep -E 'protected|failing'; do sleep 10; done
fill 1 2
weir snapshot create db-vda@running
fill 0 3
virsh destroy db
weir snapshot create db-vda@stopped

# Without its rule, the scratch directory is unusable.
: >/etc/apparmor.d/local/abstractions/libvirt-qemu
{ weir doctor || true; } | grep 'ERROR *scratch.*Permission denied'
