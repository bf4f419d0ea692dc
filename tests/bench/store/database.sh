#!/bin/bash
# Usage: database.sh DIR ROWS TRANSACTIONS [POINTS]
#
# Runs sysbench's oltp_write_only on PostgreSQL, and saves an image of its ext4 file system before the first and after each batch of
# transactions. A checkpoint precedes each image, as it does for points that are minutes apart. The script prints the list of the images.
# It needs root. DIR should be on a file system with reflinks.
set -euo pipefail
[ -n "${WEIR_OWN_MOUNTS:-}" ] || WEIR_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
transactions=${3:?usage: database.sh DIR ROWS TRANSACTIONS [POINTS]}
rows=$2
mkdir -p "$1"
dir=$(realpath "$1")
mounted=$(mktemp -d)
PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH
exec 3>&1 >/dev/null
cd /

as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$@"; }
sql() { psql -h "$mounted" -U postgres -c "$1"; }
bench() {
	sysbench oltp_write_only --table-size="$rows" --rand-type=uniform --db-driver=pgsql --pgsql-host="$mounted" --pgsql-user=postgres \
		--pgsql-db=postgres "$@"
}

truncate -s $((256 + rows / 2000))M "$dir/disk"
mkfs.ext4 -q -b 4096 "$dir/disk"
mount -o loop "$dir/disk" "$mounted"
trap 'as_postgres pg_ctl -D "$mounted/data" stop; umount "$mounted"; rm -d "$mounted" "$dir/disk"' EXIT
chown postgres "$mounted"
as_postgres initdb -D "$mounted/data" -A trust --locale C --no-sync
as_postgres pg_ctl -D "$mounted/data" -o "-k $mounted --listen_addresses= --fsync=off --max_wal_size=80MB" start 3>&-
bench prepare
sql "vacuum analyze"

for point in $(seq 0 "${4:-24}"); do
	[ "$point" = 0 ] || bench --events="$transactions" --time=0 --rand-seed="$point" run
	sql checkpoint
	sync -f "$mounted"
	cp --reflink=auto "$dir/disk" "$dir/$point.img"
	echo "$dir/$point.img"
done | grep -F "$dir/" | paste -sd , >&3
