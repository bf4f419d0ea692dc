# Starts a Ceph cluster on the container's loopback interface, with authentication, one monitor, one OSD in memory, and the pool rbd.
cluster=$(</proc/sys/kernel/random/uuid) osd=$(</proc/sys/kernel/random/uuid) keys=/etc/ceph/ceph.client.admin.keyring
cat >/etc/ceph/ceph.conf <<CONF
[global]
fsid = $cluster
mon_host = v1:127.0.0.1:6789
public_addr = 127.0.0.1
cluster_addr = 127.0.0.1
ms_bind_msgr2 = false
mon_data_avail_crit = 0
osd_objectstore = memstore
osd_pool_default_size = 1
osd_crush_chooseleaf_type = 0
CONF
mkdir -p /var/lib/ceph/osd/ceph-0 /run/ceph
ceph-authtool --create-keyring $keys --gen-key --name mon. --cap mon 'allow *'
for name in client.admin osd.0; do
	ceph-authtool $keys --gen-key --name $name --cap mon 'allow *' --cap osd 'allow *'
done
cp $keys /var/lib/ceph/osd/ceph-0/keyring
monmaptool --create --addv a '[v1:127.0.0.1:6789]' --fsid "$cluster" /tmp/monmap
ceph-mon --mkfs -i a --monmap /tmp/monmap --keyring $keys
systemd-run --unit mon ceph-mon -f -i a
ceph --connect-timeout 100 osd create "$osd"
ceph-osd -i 0 --mkfs --osd-uuid "$osd"
systemd-run --unit osd ceph-osd -f -i 0
ceph osd pool create rbd 1
# A gateway could read the key in its default place. It must get to the image through libvirt's secret.
mv $keys /root/keyring
