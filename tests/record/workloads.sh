#!/bin/bash
# The workloads that the command record runs. Needs: git, sqlite3, postgresql (Debian), python3, xfsprogs, Go's source tree.
#   workloads.sh list                     the workloads
#   workloads.sh format MNT FS DEVICE     create and mount a file system
#   workloads.sh run MNT WORKLOAD STEP    one step, then sync; step 0 prepares the workload
#   workloads.sh stop MNT                 stop the database, if there is one
set -e
export LC_ALL=C
m=$2
PGBIN=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
pg() { setpriv --reuid=postgres --regid=postgres --init-groups env PGHOST="$m/pg" "$PGBIN/$1" "${@:2}"; }
sql() { pg psql -Xq -v ON_ERROR_STOP=1 postgres; }
start_postgres() {
  install -d -o postgres pg
  pg initdb -N -A trust --wal-segsize=4 -D pg
  pg pg_ctl -D pg -o "-k $m/pg -c listen_addresses=" -w -l pg/server.log start
}
gosrc() { echo "$(go env GOROOT)/src"; }
every() { ((step % $1 == 0)); }
part() { sort | awk -v n="$1" -v k="$step" 'NR % n == k % n'; } # one line in $1, other ones in each step
rows() { echo "with recursive c(x) as (select 1 union all select x+1 from c where x<$1)"; }
access_log() {
  awk -v seed=$RANDOM -v n="$1" 'BEGIN { srand(seed); split("items users orders search cart", path)
    for (i = 0; i < n; i++) printf "192.0.2.%d - - [22/Nov/2026:10:%02d:%02d +0000] \"GET /%s/%d HTTP/1.1\" 200 %d\n",
      rand() * rand() * 255, i / 120 % 60, i / 2 % 60, path[1 + int(rand() * 5)], rand() * 90000, rand() * 30000 }'
}

prepare_pgbench() { start_postgres; pg pgbench -iq -s 1 postgres; sql <<<checkpoint; }
step_pgbench() { pg pgbench -n -c 2 -t $((20 + RANDOM % 60)) postgres; if every 3; then sql <<<checkpoint; fi; }

prepare_sqlite() {
  sqlite3 t.db "pragma journal_mode=wal; create table t(id integer primary key, a, b);
    $(rows 120000) insert into t select x, random(), hex(randomblob(40)) from c"
}
step_sqlite() {
  sqlite3 t.db "update t set a=a+1 where id%$((300 + RANDOM % 900))=$step; $(rows 100) insert into t(a, b) select x, hex(randomblob(40)) from c"
  if every 4; then sqlite3 t.db "update t set a=a+1 where id between $step*4000 and $step*4000+9000"; fi
}

prepare_git() { git init -q; cp -r "$(gosrc)/go" .; step_git; }
step_git() {
  find go -type f -name '*.go' | part 30 | xargs sed -i "10i // change $step"
  if every 2; then find "$(gosrc)/runtime" -maxdepth 1 -type f | part 21 | xargs cp -t .; fi
  git add -A; git -c user.name=record -c user.email=record@example.invalid commit -qm "$step"
  if every 15; then git gc -q; fi
}

prepare_logs() { access_log 20000 >0.log; }
step_logs() {
  for i in 0 1 2 3 4 5; do access_log $((1 + RANDOM % (6000 >> 2 * i))) >>$i.log; done
  if every 7; then mv 0.log "old$step"; gzip "old$step"; fi
}

prepare_unpack() { mkdir root; }
step_unpack() { # the files of installed packages
  find /usr/bin /usr/sbin /usr/share/perl /usr/share/man/man1 -type f -size -900k | part 90 | tar cf - -T - 2>/dev/null | tar xf - -C root
}

prepare_files() { cp -r "$(gosrc)/net" .; cat net/*.go net/http/*.go >table; }
step_files() {
  find net -type f | part 5 | xargs touch
  find net -type f | part 7 | xargs chmod $((600 + step % 8))
  if every 2; then
    for i in 1 2 3 4 5 6; do access_log $((1 + RANDOM % 60)) | dd of=table bs=64k seek=$((RANDOM * 90)) oflag=seek_bytes conv=notrunc; done
  fi
}

prepare_overwrite() { access_log 150000 >image; }
step_overwrite() { # small edits, and then new content in the same place
  python3 -S - "$step" <<'END'
import os, random, sys
step, f = int(sys.argv[1]), os.open("image", os.O_RDWR)
for _ in range(150):
    os.pwrite(f, os.urandom(8 if step < 12 else 4096), random.randrange(2500) * 4096)
END
  if every 3; then head -c 2M /dev/urandom | dd of=image bs=1M seek=$((RANDOM % 8)) conv=notrunc; fi
  if every 4; then access_log 25000 | dd of=image bs=1M seek=$((RANDOM % 8)) conv=notrunc; fi
  if every 5; then head -c 2M /dev/urandom >"video$step"; fi
}

add_orders() { echo "insert into orders(customer, note) select random()*9000, md5(random()::text)||' ordered by mail' from generate_series(1, $1);"; }
prepare_orders() {
  start_postgres
  sql <<<"create table orders(id serial primary key, at timestamp default clock_timestamp(), customer int, state text default 'new', note text);
    $(add_orders 60000) create index on orders(customer); checkpoint"
}
step_orders() {
  for i in $(seq $((10 + RANDOM % 20))); do add_orders 20; echo "update orders set state='shipped' where customer=$((RANDOM % 9000));"; done | sql
  if every 9; then sql <<<"delete from orders where id<$step*300; vacuum orders"; fi
  if every 4; then sql <<<checkpoint; fi
}

prepare_sessions() { # SQLite with a rollback journal, larger pages and random keys
  sqlite3 s.db "pragma page_size=16384; create table s(k text primary key, seen, v) without rowid;
    $(rows 60000) insert into s select hex(randomblob(8)), 1000, json_object('user', x, 'language', 'en', 'cart', random()) from c"
}
step_sessions() {
  for i in 1 2 3; do
    echo "begin; update s set seen=seen+1 where k glob '$(printf %02X $((RANDOM % 256)))*';
      $(rows $((3 + RANDOM % 20))) insert into s select hex(randomblob(8)), 1000, json_object('user', x, 'cart', random()) from c; commit;"
  done | sqlite3 s.db
}

prepare_mail() { mkdir new cur tmp; }
step_mail() { # a Maildir; some messages have an attachment
  find new -type f | part 2 | xargs -r mv -t cur
  find cur -type f | part 9 | xargs -r rm
  for f in $(find "$(gosrc)/cmd/go" -type f -name '*.txt' | part 60); do
    { echo "Subject: $f"; cat "$f"; if ((RANDOM % 5 == 0)); then head -c $((RANDOM * 6)) /dev/urandom | base64; fi; } >tmp/message
    sync tmp/message; mv tmp/message "new/$step.$RANDOM"
  done
}

prepare_compile() { cp "$(python3 -c 'import os; print(os.path.dirname(os.__file__))')"/*.py .; }
step_compile() { ls ./*.py | part 16 | xargs python3 -m py_compile; }

prepare_backup() { cp -r "$(gosrc)/encoding" .; }
step_backup() { # archives from elsewhere, of which the newest five are kept, and copies of local files
  find "$(gosrc)/cmd/vendor" -type f | part 21 | tar cf "$step.tar" -T - 2>/dev/null
  if every 2; then gzip -1 "$step.tar"; fi
  if every 6; then cp -r encoding "copy$step"; fi
  rm -f "./$((step - 5))".tar*
}

case $1 in
list) echo train/{pgbench,sqlite,git,logs,unpack,files,overwrite} judge/{orders,sessions,mail,compile,backup} ;;
format)
  losetup --direct-io=on "$4" # the page cache would change the lengths of the writes
  if [ "$3" = ext4 ]; then mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 "$4"; else "mkfs.$3" -q "$4"; fi
  mount "$4" "$m" ;;
run)
  cd "$m"; step=$4; RANDOM=$step
  if ((step == 0)); then "prepare_$3"; else "step_$3"; fi
  sync -f . ;;
stop) cd "$m"; if [ -e pg/postmaster.pid ]; then pg pg_ctl -D pg -m immediate stop; fi ;;
esac
