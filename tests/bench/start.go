package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// startSizes are the lengths of the writes that fill the log, in bytes.
var startSizes = []int{4 << 10, 128 << 10}

// startReaders is the number of files that are read concurrently to measure the disk's own
// throughput.
const startReaders = 4

// measureStart measures how long a group takes to open with a cold page cache and a log full of
// writes that are not destaged. For comparison, it measures how fast the same files can be read.
func measureStart(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d -log-bytes %d start`, %s\n\n", o.rounds, o.logBytes, machine())
	row(&b, []string{"log of writes of", "bytes of log", "open, s", "GB/s", "the disk, one file at a time, GB/s",
		fmt.Sprintf("%d files at a time, GB/s", startReaders)})
	b.WriteString("|---|---:|---:|---:|---:|---:|\n")

	for _, size := range startSizes {
		line, err := startRun(ctx, o, size)
		if err != nil {
			return "", err
		}
		row(&b, line)
	}

	fmt.Print(b.String())
	return b.String(), nil
}

func startRun(ctx context.Context, o options, size int) ([]string, error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	dir = filepath.Join(dir, "group")
	opt := intercept.Options{LogBudget: o.logBytes / 10 * 15} // large enough that no lack of space forces a destage
	used, err := fillLog(dir, opt, size, o.logBytes)
	if err != nil {
		return nil, err
	}

	readers := []int{0, 1, startReaders} // 0 opens the group
	rates, err := takeTurns(o.rounds, len(readers), func(i int) (float64, error) {
		if readers[i] == 0 {
			took, err := timeOpen(dir, opt)
			return float64(used) / 1e9 / took.Seconds(), err
		}
		if err := dropCaches(dir); err != nil {
			return 0, err
		}
		rate, err := readLog(ctx, dir, readers[i])
		return rate / 1e9, err
	})
	if err != nil {
		return nil, err
	}

	seconds := each(rates[0], func(rate float64) float64 { return float64(used) / 1e9 / rate })
	return []string{fmt.Sprintf("%d KiB", size>>10), fmt.Sprint(used), spread("%.2f", seconds),
		spread("%.2f", rates[0]), spread("%.2f", rates[1]), spread("%.2f", rates[2])}, nil
}

// fillLog creates a group whose log holds at least n bytes that are not destaged, and returns the
// exact number.
func fillLog(dir string, opt intercept.Options, size int, n int64) (used int64, err error) {
	g, err := intercept.Create(dir, opt)
	if err != nil {
		return 0, err
	}
	defer func() {
		if closed := g.Close(); err == nil {
			err = closed
		}
	}()

	v, err := g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 64 << 30})
	if err != nil {
		return 0, err
	}

	p := make([]byte, size)
	for i := range p {
		p[i] = byte(rand.Uint32())
	}

	ops := make([]target.WriteOp, max(1, (256<<10)/size))
	for used = 0; used < n; used = g.Pending().LogUsed {
		for i := range ops {
			ops[i] = target.WriteOp{Data: p, Off: rand.Int64N((v.Size()-int64(size))/4096) * 4096}
		}
		v.WriteBatch(ops)
		if ops[0].Err != nil {
			return used, ops[0].Err
		}
	}

	return used, v.Flush()
}

// timeOpen measures how long the group takes to open with a cold page cache.
func timeOpen(dir string, opt intercept.Options) (time.Duration, error) {
	if err := dropCaches(dir); err != nil {
		return 0, err
	}
	began := time.Now()
	g, err := intercept.Open(dir, opt)
	took := time.Since(began)
	if err != nil {
		return 0, err
	}
	return took, g.Close()
}

// dropCaches evicts the files in dir from the page cache, and drops the whole cache if that is
// permitted.
func dropCaches(dir string) error {
	unix.Sync()
	_ = os.WriteFile("/proc/sys/vm/drop_caches", []byte("3\n"), 0) // works only for root
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		return err
	}

	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		_ = f.Close()
		if err != nil {
			return err
		}
	}

	return nil
}

// readLog reads the log's segments concurrently with direct I/O, and returns bytes per second.
func readLog(ctx context.Context, dir string, readers int) (float64, error) {
	files, err := filepath.Glob(filepath.Join(dir, "log-*.seg"))
	if err != nil {
		return 0, err
	}

	var bytes atomic.Int64
	began := time.Now()
	group, _ := errgroup.WithContext(ctx)
	group.SetLimit(readers)

	for _, name := range files {
		group.Go(func() error {
			f, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECT, 0)
			if err != nil {
				return err
			}
			defer func() { _ = f.Close() }()

			buf := vfs.AlignedBuffer(32 << 20)
			for {
				n, _ := f.Read(buf) // an error shows in the rate, and when the group is opened
				bytes.Add(int64(n))
				if n < len(buf) {
					return nil
				}
			}
		})
	}

	err = group.Wait()
	return float64(bytes.Load()) / time.Since(began).Seconds(), err
}
