# Continues attachinghost.sh for a computer that boots and shuts down in the usual way. Its journal goes to the console, where the test
# can read it after a power-off.
mkdir etc/systemd/system/test.service.d
printf '[Unit]\nSuccessAction=none\n[Service]\nType=simple\nKillMode=process\n' >etc/systemd/system/test.service.d/shell.conf
ln -s ../test.service etc/systemd/system/multi-user.target.wants
printf '[Journal]\nForwardToConsole=yes\nMaxLevelConsole=info\n' >etc/systemd/journald.conf
sed -i '1s/.*/seconds=420/' mnt/test.sh
cat >etc/network/interfaces <<'INTERFACES'
auto eth0
iface eth0 inet static
	pre-up modprobe -a virtio_pci virtio_net
	address 10.1.0.5/24
INTERFACES

# busy@VOLUME works in the mounted volume, and saves the text of /run/words there some time after it is told to stop. Like a login
# session, it has no dependency on the mount. dependent@VOLUME has that dependency, and opens its file only when it stops.
cat >etc/systemd/system/busy@.service <<'UNIT'
[Unit]
After=remote-fs.target
[Service]
KillMode=mixed
ExecStart=sh -c 'cd /mnt/%i; trap "sleep 15; cat /run/words >busy; exit" TERM; sleep infinity & wait'
UNIT
# contained@VOLUME is like busy@VOLUME, but slower, and has its own copy of the mount, as a container does.
cat >etc/systemd/system/contained@.service <<'UNIT'
[Unit]
After=network-online.target
[Service]
KillMode=mixed
ExecStart=unshare --mount --propagation private sh -c 'cd /mnt/%i; trap "sleep 35; cat /run/words >contained; exit" TERM; touch /run/contained-%i; sleep infinity & wait'
UNIT
cat >etc/systemd/system/dependent@.service <<'UNIT'
[Unit]
RequiresMountsFor=/mnt/%i
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=sh -c 'sleep 3; cat /run/words >/mnt/%i/dependent'
UNIT
