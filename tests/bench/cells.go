package main

import "context"

// cell is one fio job.
type cell struct {
	name string
	args []string
}

// cells are the fio jobs with which the servers are compared.
var cells = []cell{
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1"}},
	{"randwrite 4k qd32", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32"}},
	{"randread 4k qd32", []string{"--rw=randread", "--bs=4k", "--iodepth=32"}},
	{"randrw 4k qd32", []string{"--rw=randrw", "--bs=4k", "--iodepth=32"}},
	{"seq write 128k qd8", []string{"--rw=write", "--bs=128k", "--iodepth=8", onePass}},
	{"seq read 128k qd8", []string{"--rw=read", "--bs=128k", "--iodepth=8"}},
	{"seq write 1m qd4", []string{"--rw=write", "--bs=1m", "--iodepth=4", onePass}},
	{"randwrite 4k qd1, fsync each", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--fsync=1"}},
	{"randwrite 4k qd32, fsync every 32", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32", "--fsync=32"}},
}

// tableCells are the cells of the job "cells".
var tableCells = []cell{cells[0], cells[1], cells[6], cells[2]}

// measureCells runs tableCells on all servers and returns the table. Weir runs with replication. If
// its writes are stable, the other servers sync each write too.
func measureCells(ctx context.Context, o options) (string, error) {
	return fioContest(ctx, o, "-writes "+o.writes+" cells", tableCells,
		weirReplicating(o.writes), peer(asDurableAs(o.writes, "nbdkit file")), peer(asDurableAs(o.writes, "qemu-nbd")), startMirror)
}

// measurePaused runs all cells with replication off. It compares Weir with servers that only write
// to a file, and with nbdkit's null plugin, which discards the data.
func measurePaused(ctx context.Context, o options) (string, error) {
	return fioContest(ctx, o, "paused", cells, weirAlone("cached"), peer("nbdkit file"), peer("qemu-nbd"), peer("nbdkit null"))
}

// measureCPU measures the server's CPU time per 4 KiB write: once with only logging and
// classification, and once with full replication on the same machine.
func measureCPU(ctx context.Context, o options) (string, error) {
	return fioContest(ctx, o, "cpu", cells[:2], weirAlone("cached"), weirReplicating("cached"), peer("nbdkit file"))
}
