package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/target/backoff"
)

const (
	idleVMs    = 4
	idleWindow = 2 * time.Minute // four rounds
)

// measureIdleVM measures what idle VMs with standby disks add to the cost of a daemon that is gateway and node. Its data is on a file system of
// its own, so that the written bytes include the journal. With WEIR_BINARY, it also measures an earlier release.
func measureIdleVM(ctx context.Context, o options) (table string, err error) {
	err = withVMBench(o, func(b *vmBench) error {
		if err := cmp.Or(b.mount(ctx, b.path("data.img"), "4G"), os.Mkdir(b.path("mnt/standby"), 0o700)); err != nil {
			return err
		}
		d, err := b.up(ctx, "mnt/data")
		if err != nil {
			return err
		}
		pids := []int{d.PID()}
		base, err := b.dailyCost(ctx, pids)
		for i := 0; i < idleVMs && err == nil; i++ {
			var pid int
			if pid, err = b.startVM(ctx, fmt.Sprint("vm", i), "64M"); err == nil {
				pids, err = append(pids, pid), b.protect(ctx, d, fmt.Sprint("vm", i), "--standby", b.path("mnt/standby"))
			}
		}
		if err != nil {
			return err
		}
		cost, err := b.dailyCost(ctx, pids)
		table = fmt.Sprintf("An idle VM adds %.0f processor seconds and %.2f GB of writes a day (`go run ./tests/bench idle-vm`, %s).\n",
			(cost.seconds-base.seconds)/idleVMs, (cost.bytes-base.bytes)/idleVMs/1e9, strings.TrimSuffix(machine(), "."))
		fmt.Print(table)
		return err
	})
	return table, err
}

type idleCost struct{ seconds, bytes float64 }

// dailyCost extrapolates the processor time of the processes and their children, and the bytes written, from idleWindow to a day.
func (b *vmBench) dailyCost(ctx context.Context, pids []int) (c idleCost, err error) {
	add := func(weight float64) error {
		for _, pid := range pids {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			if err != nil {
				return err
			}
			_, rest, _ := strings.Cut(string(stat), ") ")
			for _, field := range strings.Fields(rest)[11:15] { // utime, stime, cutime and cstime
				ticks, _ := strconv.ParseFloat(field, 64)
				c.seconds += weight * ticks * tick.Seconds()
			}
		}
		written, err := deviceWritten(b.path("mnt"))
		c.bytes += weight * float64(written)
		return err
	}
	const windows = float64(24 * time.Hour / idleWindow)
	err = cmp.Or(backoff.Sleep(ctx, b.idle), add(-windows), backoff.Sleep(ctx, idleWindow), add(windows))
	return c, err
}
