# The script of a guest whose second disk has PostgreSQL. The test reaches the database through the guest agent, at any site.
mount -t ext4 /dev/vdb /mnt
mount -o bind /dev /mnt/dev
chmod 1777 /mnt/dev/shm /mnt/tmp
mount -t proc proc /mnt/proc
rm -f /mnt/data/postmaster.pid /mnt/tmp/.s.PGSQL.*
chroot /mnt su postgres -c 'postgres -D /data >/data/log 2>&1'
