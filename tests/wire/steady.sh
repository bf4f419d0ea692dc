#!/bin/bash
# Steady updates of two databases, four fifths of them on a tenth of the rows. Needs: sqlite3, postgresql (Debian).
# The commands are those of steps.sh.
set -e
export LC_ALL=C
PGBIN=$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | tail -n 1)
PORT=${WIRE_PG_PORT:-5599}
pg() { su postgres -c "$*"; }
updates() { # seed, statement that lacks the row's number
  awk -v seed="$1" -v s="$2" 'BEGIN { srand(seed); for (i = 0; i < 300; i++) print s, 1 + int(rand() * (rand() < 0.8 ? 20000 : 200000)) ";" }'
}
case $1 in
list) seq 1 10 ;;
prepare)
  m=$2; mkdir "$m/pg"; chown postgres "$m/pg"; chmod 755 "$m"
  pg "$PGBIN/initdb -N -A trust -D $m/pg" >/dev/null
  pg "$PGBIN/pg_ctl -D $m/pg -o '-p $PORT -k /tmp -c listen_addresses= -c synchronous_commit=off' -w -l $m/pg/server.log start" >/dev/null
  pg "$PGBIN/pgbench -h /tmp -p $PORT -i -s 2 -q postgres && psql -h /tmp -p $PORT -qc checkpoint postgres" >/dev/null 2>&1
  sqlite3 "$m/t.db" "pragma journal_mode=wal; create table t(id integer primary key,a,b);
    with recursive c(x) as (select 1 union all select x+1 from c where x<200000) insert into t select x, x, hex(randomblob(40)) from c;" >/dev/null ;;
run)
  { updates "$2" 'update pgbench_accounts set abalance=abalance+1 where aid='; echo 'checkpoint;'; } | pg "psql -h /tmp -p $PORT -q -v ON_ERROR_STOP=1 postgres"
  { echo 'begin;'; updates "$2" 'update t set a=a+1 where id='; echo 'commit;'; } | sqlite3 "$3/t.db"
  sync -f "$3" ;;
stop) pg "$PGBIN/pg_ctl -D $2/pg -m fast stop" >/dev/null ;;
*) exit 2 ;;
esac
