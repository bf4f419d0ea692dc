#!/bin/bash
# site.sh DIR: builds the raw disk images of a small site, for the job "site". Needs root, mmdebstrap and Debian's archive.
#
# Four servers are clones of one Debian template, and a fifth has the same packages in other places, on XFS. Each then lives a little: it installs the
# packages of its role with apt, empties apt's cache, reinstalls its kernel, and makes a backup that it later deletes. No server discards, as is usual
# for VMs. Each disk has 3 GiB, with a root file system and an unused swap partition.
set -euo pipefail
[[ ${INSIDE:-} ]] || INSIDE=1 exec unshare --mount bash "$0" "$@"
mkdir -p "$1"; cd "$1"; mkdir -p mnt
archive=$(apt-get indextargets --format '$(RELEASE) $(REPO_URI)' 'Created-By: Packages' | awk '$1 == "bookworm" { print $2; exit }')
START=$((1 << 20)) SIZE=$((2815 << 20))

new_disk() { truncate -s 3G "$1"; printf 'label: gpt\n1MiB,2815MiB,L\n,,S\n' | sfdisk -q "$1"; }
attach() { mount -o "loop,offset=$START,sizelimit=$SIZE" "$1" mnt; }
inside() { chroot mnt env DEBIAN_FRONTEND=noninteractive LC_ALL=C sh -c "$*" >>log 2>&1; }

if [[ ! -d root ]]; then
    mmdebstrap --variant=important --mode=root --dpkgopt=force-unsafe-io --dpkgopt=force-confold --aptopt='APT::Sandbox::User "root"' --skip=cleanup/apt/lists \
        --essential-hook='mkdir -p "$1/etc/initramfs-tools"; echo update_initramfs=no >"$1/etc/initramfs-tools/update-initramfs.conf"' \
        --include=linux-image-cloud-amd64,openssh-server,python3,vim,curl,ca-certificates,rsync,man-db,locales,zstd,qemu-guest-agent \
        bookworm root.new "deb $archive bookworm main" >log 2>&1
    cp /etc/apt/apt.conf.d/99* root.new/etc/apt/apt.conf.d/ 2>/dev/null || true
    cp /etc/ssl/certs/ca-certificates.crt root.new/etc/ssl/certs/; cp /etc/hosts /etc/resolv.conf root.new/etc/
    printf '#!/bin/sh\nexit 101\n' >root.new/usr/sbin/policy-rc.d; chmod +x root.new/usr/sbin/policy-rc.d
    mv root.new root
fi
new_disk template.raw; mkfs.ext4 -qF -E "offset=$START,nodiscard" -d root template.raw $((SIZE >> 10))k

# server NAME PACKAGES WORK
server() {
    attach "$1.raw"; mount -t proc proc mnt/proc; mount --bind /dev mnt/dev
    inside "apt-get install -y --no-install-recommends $2 && $3"
    inside 'apt-get install -y --reinstall linux-image-$(ls /lib/modules)'
    inside 'tar -C / -c etc var/lib srv home | gzip -1 >/var/backups/nightly.tar.gz'; sync -f mnt
    inside 'apt-get clean; rm /var/backups/nightly.tar.gz'
    umount mnt/dev mnt/proc; echo "$1: $(df -m --output=used mnt | tail -n 1) MiB used"; umount mnt
}
for name in web db app files; do cp --sparse=always template.raw $name.raw; done
new_disk mail.raw; loop=$(losetup -f --show -o $START --sizelimit $SIZE mail.raw); mkfs.xfs -qK "$loop"; losetup -d "$loop"
attach mail.raw; cp -a root/. mnt; umount mnt

server web 'nginx php-fpm php-mysql php-gd wordpress' true
server db 'postgresql' 'service postgresql start && su postgres -c "pgbench -qi -s 8" && service postgresql stop'
server app 'default-jre-headless tomcat10' true
server files 'samba' 'mkdir /srv/share && cd /srv/share && apt-get download debian-handbook python3.11-doc gnome-backgrounds && for p in *.deb; do dpkg -x $p .; done && rm *.deb'
server mail 'postfix dovecot-imapd spamassassin' true
rm template.raw; rmdir mnt
