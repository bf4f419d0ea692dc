#!/bin/bash
# Usage: rates.sh NEW_WEIR OLD_WEIR IMAGE [ROUNDS]
#
# Runs the two builds in turn, each as `weir up` with its defaults and a standby disk, and prints the median of the new build's rate divided by the old
# one's. It uses its own network namespace, and needs root, nbdcopy and fio.
set -euo pipefail
[ -n "${WEIR_OWN_NETWORK:-}" ] || WEIR_OWN_NETWORK=1 exec unshare --net "$0" "$@"
ip link set lo up
image=${3:?usage: rates.sh NEW_WEIR OLD_WEIR IMAGE [ROUNDS]}
dir=$(mktemp -d)
uri=nbd://127.0.0.1:10809
pid=
trap '[ -z "$pid" ] || kill -9 $pid; rm -rf "$dir"' EXIT

w() { "$weir" --data "$dir/run/data" "$@"; }
random() { fio --name=x --ioengine=nbd --bs=4k --iodepth=32 "$@"; }
first_sync() { nbdcopy --flush "$image" $uri/v && w wait v; }
scattered_changes() { random --uri=$uri/v --rw=randwrite --bs=8k --io_size=128m --refill_buffers --buffer_compress_percentage=50 && w wait v; }
sequential_reads() { for _ in 1 2 3; do nbdcopy $uri/v@recent null:; done; }
random_reads() { random --uri=$uri/v@recent --rw=randread --io_size=128m; }

timed() {
	local began
	began=$(date +%s%N)
	"$1" >/dev/null
	echo $(($(date +%s%N) - began)) >>"$dir/$1.$build"
}

for round in $(seq "${4:-5}"); do
	for build in $((1 + round % 2)) $((2 - round % 2)); do
		weir=${!build}
		mkdir "$dir/run"
		"$weir" up --data "$dir/run/data" --nbd 127.0.0.1:10809 --iscsi off --admin 127.0.0.1:8480 \
			--volume "v:$(stat -c %s "$image")" --disk "v:raw:$dir/run/standby.img" >"$dir/log" 2>&1 &
		pid=$!
		until w wait v >/dev/null 2>&1; do
			kill -0 $pid || { cat "$dir/log"; exit 1; }
			sleep 0.2
		done
		timed first_sync
		w snapshot create v@recent >/dev/null
		timed scattered_changes
		timed sequential_reads
		timed random_reads
		kill $pid
		wait $pid
		pid=
		rm -rf "$dir/run"
	done
done
for step in first_sync scattered_changes sequential_reads random_reads; do
	paste "$dir/$step.1" "$dir/$step.2" | awk '{ print $2 / $1 }' | sort -g |
		awk -v step=$step '{ r[NR] = $1 } END { printf "%s: %.2f (%.2f to %.2f)\n", step, r[int((NR + 1) / 2)], r[1], r[NR] }'
done
