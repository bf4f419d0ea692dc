# Continues overlay.sh for an emulated host with KVM, and precedes image.sh.
cat >mnt/test.sh <<'SHELL'
# Runs the scripts that arrive at the second serial port, and answers each with its exit status and its output.
set +ex
export HOME=/root
exec </dev/ttyS1
stty raw -echo
echo ready
while read -r script; do
	bash -eo pipefail -c "$(base64 -d <<<"$script")" </dev/null >/run/output 2>&1
	echo "$? $(base64 -w0 /run/output)"
done
SHELL
# This does the work of udev, which is too slow under emulation.
mkdir etc/systemd/system/libvirtd.service.d
cat >etc/systemd/system/libvirtd.service.d/devices.conf <<'UNIT'
[Service]
Environment=LIBVIRTD_ARGS=
ExecStartPre=modprobe -a kvm_amd virtio_net tun vhost_net
ExecStartPre=chmod 666 /dev/kvm
UNIT
# Neither the profiles of other programs nor these drivers of libvirt are used, and they take minutes to load.
find etc/apparmor.d -maxdepth 1 -type f ! -name '*libvirt*' -delete
rm -f usr/lib/*/libvirt/connection-driver/*_nwfilter.so usr/lib/*/libvirt/connection-driver/*_nodedev.so
