#!/bin/bash
# Mostly new files, whose content the volume has not seen, on a file system of at least 512 MiB. Needs: git, python3, sqlite3, Go's
# source tree, and apt with current package lists. The commands are those of steps.sh.
set -e
export LC_ALL=C
GOROOT=$(go env GOROOT)
rows() { # seed, lines
  awk -v seed="$1" -v n="$2" 'BEGIN { srand(seed); split("Graz Linz Wien Salzburg Innsbruck Bregenz", city)
    for (i = 0; i < n; i++) printf "%d,2026-%02d-%02d,%s,article %d,%d,%.2f\n", i, 1 + 12 * i / n, 1 + rand() * 28, city[1 + int(rand() * 6)],
      rand() * rand() * 5000, 1 + rand() * 9, rand() * 300 }'
}
case $1 in
list) printf '%s\n' 01-tarball 02-zip 03-packages 04-clone 05-programs 06-import 07-sources ;;
prepare) cp -r "$GOROOT/src/cmd/vendor" "$2/vendor" ;;
run)
  t=$(mktemp -d); trap 'rm -rf "$t"' EXIT # what a step downloads is made here, off the volume
  mkdir "$3/$2"; cd "$3/$2"
  case $2 in
  01-tarball) tar czf "$t/net.tgz" -C "$GOROOT/src" net go encoding; cp "$t/net.tgz" .; tar xzf net.tgz ;;
  02-zip)
    cp -r /usr/lib/python3.*/ "$t/lib"; find "$t/lib" -type f ! -name '*.py' -delete; (cd "$t" && python3 -m zipfile -c lib.zip lib)
    cp "$t/lib.zip" .; python3 -m zipfile -e lib.zip .; python3 -m compileall -q lib >/dev/null || true ;;
  03-packages)
    (cd "$t" && apt-get -qq -o APT::Sandbox::User=root download coreutils util-linux)
    for p in "$t"/*.deb; do cp "$p" .; dpkg-deb -x "$p" root; done ;;
  04-clone)
    cp -r "$GOROOT/src/runtime" "$t/repo"
    (cd "$t/repo" && git init -q && git add -A && git -c user.name=bench -c user.email=bench@example.invalid commit -qm 1)
    git clone -q --no-local "$t/repo" repo ;;
  05-programs) cp "$GOROOT"/pkg/tool/*/{link,asm} . ;;
  06-import) rows 1 200000 >sales.csv; sqlite3 sales.db 'create table t(id integer primary key, day, city, article, count, price)' '.import --csv sales.csv t' ;;
  07-sources) cp -r "$GOROOT/src/cmd/compile" . ;;
  *) echo "no step $2" >&2; exit 2 ;;
  esac
  sync -f "$3" ;;
stop) ;;
*) exit 2 ;;
esac
