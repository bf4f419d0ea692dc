#!/bin/bash
# What a server does in a night, on any mounted file system of at least 512 MiB. Needs: gzip, zip, python3, sqlite3,
# postgresql (Debian), Go's source tree, and apt with current package lists.
#   night.sh list            the steps, in order
#   night.sh prepare MNT     fill the volume (this is not measured)
#   night.sh run STEP MNT    one step, then sync
#   night.sh stop MNT        stop the database
set -e
export LC_ALL=C
PGBIN=$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | tail -n 1)
GOSRC=$(go env GOROOT)/src
PORT=${WIRE_PG_PORT:-5599} # of the database, so that several runs can go on at once
pg() { su postgres -c "$*"; }
sql() { pg "psql -h /tmp -p $PORT -q -v ON_ERROR_STOP=1 postgres" <<<"$1; checkpoint;"; }
log() { # seed, lines
  awk -v seed="$1" -v n="$2" 'BEGIN { srand(seed); split("items users orders search cart", path)
    for (i = 0; i < n; i++) printf "192.0.2.%d - - [22/Nov/2026:%02d:%02d:%02d +0000] \"GET /%s/%d HTTP/1.1\" %d %d\n", rand() * rand() * 255,
      i / 7200, i / 120 % 60, i / 2 % 60, path[1 + int(rand() * 5)], rand() * 90000, rand() < 0.95 ? 200 : 404, rand() * 30000 }'
}
zlibzip() { python3 -m zipfile -c "$@"; } # compresses with zlib, as jar and LibreOffice do
STEPS="01-save 02-insert-line 03-tar 04-gzip-1 05-log 06-rotate 07-rotate-9 08-tar-czf 09-zip 10-jar 11-document 12-sqlite-delete
  13-sqlite-vacuum 14-pg-delete 15-pg-rewrite 16-dump-gzip"
# Each of these packages is updated in one step, from the second newest version that apt offers to the newest.
PACKAGES="libc6 libssl3 systemd openssh-server bind9-libs python3.11-minimal nginx git postgresql-15"
updates() { # prints lines of a package, its old version and its new one
  apt-cache madison $PACKAGES | awk -F' *[|] *' '/Packages$/ && !seen[$1, $2]++ { if (++n[$1] == 2) print $1, $2, newest[$1]; newest[$1] = $2 }'
}
unpack() { # package, version, directory; the downloaded file stays off the volume
  local t; t=$(mktemp -d)
  (cd "$t" && apt-get -qq -o APT::Sandbox::User=root download "$1=$2")
  dpkg-deb -x "$t"/*.deb "$3"; rm -r "$t"
}
case $1 in
list) printf '%s\n' $STEPS; updates | awk '{ print "update-" $1 ":" $2 ">" $3 }' ;;
prepare)
  m=$2; cd "$m"; chmod 755 .
  mkdir src pg backup log packages; chown postgres pg
  cp -r "$GOSRC"/{net,runtime,go,encoding,syscall,cmd/vendor} src
  updates | while read -r p old _; do unpack "$p" "$old" "packages/$p" </dev/null; done
  log 1 120000 >log/access.log; log 2 40000 >log/proxy.log
  cat src/syscall/*.go >large.txt
  (cd src/encoding && zlibzip "$m/report.docx" xml json)
  sqlite3 shop.db "create table t(id integer primary key, customer, state, token);
    with recursive c(x) as (select 1 union all select x+1 from c where x<80000)
    insert into t select x, abs(random())%5000, 'order '||x||' was shipped', hex(randomblob(16+abs(random())%32)) from c;
    create index by_customer on t(customer);"
  pg "$PGBIN/initdb -N -A trust -D $m/pg" >/dev/null
  pg "$PGBIN/pg_ctl -D $m/pg -o '-p $PORT -k /tmp -c listen_addresses= -c autovacuum=off' -w -l $m/pg/server.log start" >/dev/null
  sql "create table t(id int primary key, at timestamp, amount int, mail text, token text);
    insert into t select x, now()+x*random()*interval '1s', random()*1e5, left(md5(x||'a'), 6+x%9)||'@example.invalid', md5(x||'b')||md5(x||'c')
    from generate_series(1, 50000) x" ;;
run)
  m=$3; cd "$m"
  case $2 in
  01-save) sed -i '20s/^/\/\/ saved again\n/' src/go/types/[a-e]*.go ;;
  02-insert-line) sed -i '1000i one more line' large.txt ;;
  03-tar) tar cf backup/src.tar src/net src/runtime src/go ;;
  04-gzip-1) gzip -1 backup/src.tar ;;
  05-log) log 3 10000 >>log/access.log ;;
  06-rotate) mv log/access.log log/access.log.1; gzip log/access.log.1 ;;
  07-rotate-9) mv log/proxy.log log/proxy.log.1; gzip -9 log/proxy.log.1 ;;
  08-tar-czf) tar czf backup/vendor.tgz src/vendor ;;
  09-zip) zip -qr backup/net.zip src/net ;;
  10-jar) zlibzip backup/go.jar src/go ;;
  11-document) # its content is on the volume in compressed form, and in part as files
    t=$(mktemp -d); python3 -m zipfile -e report.docx "$t"; log 4 500 >>"$t/xml/xml.go"
    (cd "$t" && zlibzip "$m/report.new" xml json); mv report.new report.docx; rm -r "$t" ;;
  12-sqlite-delete) sqlite3 shop.db 'delete from t where abs(random())%3=0' ;;
  13-sqlite-vacuum) sqlite3 shop.db vacuum ;;
  14-pg-delete) sql 'delete from t where random()<0.3' ;;
  15-pg-rewrite) sql 'vacuum full t' ;;
  16-dump-gzip) sqlite3 shop.db 'select * from t where id>60000' | gzip >backup/orders.gz ;; # its content was never a file
  update-*) # like dpkg, this writes the new files before it removes the old ones
    p=${2#update-}; p=${p%%:*}
    unpack "$p" "${2#*>}" "packages/$p.new"; sync -f "$m"; rm -r "packages/$p"; mv "packages/$p.new" "packages/$p" ;;
  *) echo "no step $2" >&2; exit 2 ;;
  esac
  sync -f "$m" ;;
stop) pg "$PGBIN/pg_ctl -D $2/pg -m fast stop" >/dev/null ;;
*) sed -n 2,7p "$0"; exit 2 ;;
esac
