package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/backoff"
)

// idleShare is the part of one processor below which a daemon counts as idle. One without any work
// uses up to 0.02.
const idleShare = 0.05

// awaitIdle returns when each process has been idle in each second of the given period. A period of
// more than 30 s includes the work that a node postpones after a large point.
func awaitIdle(ctx context.Context, period time.Duration, pids ...int) error {
	last := make([]time.Duration, len(pids))
	for busy := time.Now(); time.Since(busy) < period; {
		for i, pid := range pids {
			used, _, err := processorTime(pid)
			if err != nil {
				return err
			}
			if (used - last[i]).Seconds() > idleShare {
				busy = time.Now()
			}
			last[i] = used
		}

		if err := backoff.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}

	return nil
}

// deviceWritten flushes the file system of dir, and returns the bytes that all processes have
// written to its block device (field 7 of the kernel's block/stat). It returns 0 for a file system
// without a block device.
func deviceWritten(dir string) (int64, error) {
	f, err := os.Open(dir)
	if err != nil {
		return 0, err
	}

	var st unix.Stat_t
	if err := errors.Join(unix.Syncfs(int(f.Fd())), unix.Fstat(int(f.Fd()), &st), f.Close()); err != nil {
		return 0, err
	}

	path := fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev))
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}

	fields := strings.Fields(string(b))
	if err != nil || len(fields) < 7 {
		return 0, errors.Join(err, fmt.Errorf("%s is %q", path, b))
	}

	sectors, err := strconv.ParseInt(fields[6], 10, 64)
	return sectors * 512, err
}
