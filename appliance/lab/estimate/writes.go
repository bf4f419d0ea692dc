package estimate

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/blockstat"
	"github.com/weirstor/weir/classify/trace"
)

const counterSectorBytes = 512 // the unit of the kernel's counters, whatever the device's sector size

// countedDevice returns the number of the block device at path, if the kernel counts its writes.
func countedDevice(path string) (device uint64, ok bool) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, false
	}
	return st.Rdev, blockstat.Counts(path)
}

// watchWrites returns an epoch for each interval of the duration, in which the writes to the devices
// have their full size.
func watchWrites(ctx context.Context, devices []uint64, duration, interval time.Duration) (epochs []trace.Epoch, _ error) {
	before, err := writtenBytes(devices)
	if err != nil {
		return nil, err
	}

	tick := time.NewTicker(interval)
	defer tick.Stop()

	for range max(1, duration/interval) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-tick.C:
		}

		now, err := writtenBytes(devices)
		if err != nil {
			return nil, err
		}

		written := max(now-before, 0) // a counter of 32 bits wraps around
		epochs = append(epochs, trace.Epoch{Host: written, Wire: written})
		before = now
	}

	return epochs, nil
}

func writtenBytes(devices []uint64) (total int64, _ error) {
	for _, device := range devices {
		counters, err := blockstat.Of(device)
		if err != nil {
			return 0, fmt.Errorf("counting writes: %w", err)
		}

		sectors, err := strconv.ParseInt(counters.Written, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("counting writes in %s: %w", blockstat.Dir(device), err)
		}
		total += sectors * counterSectorBytes
	}

	return total, nil
}
