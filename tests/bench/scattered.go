package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

// scatteredBlocks is the number of blocks that one run of the job "scattered" changes: one in 32 of
// the export.
const scatteredBlocks = exportBytes / leaf.BlockSize / 32

// scatteredContents are the changes that a block gets.
var scatteredContents = []struct {
	name   string
	change func(p []byte, block int)
}{{"new content", randomPrefix(leaf.BlockSize)}, {"8 bytes changed", randomPrefix(8)}, {"other table rows", otherRows}}

// measureScattered changes random blocks of a full volume, as a database does, and waits for the
// standby disk. It also measures with a cold page cache, because real volumes are far larger than
// the cache and the old blocks are rarely in it.
func measureScattered(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d scattered`, %s\n\n", o.rounds, machine())
	row(&b, []string{"blocks a second", "all cached", "nothing cached", "the disk, one read at a time", "32 at a time",
		"processor µs a block, all cached"})
	b.WriteString("|---|---:|---:|---:|---:|---:|\n")
	if err := scatterOn(ctx, o, &b, "own disk", os.TempDir()); err != nil {
		return "", err
	}
	err := withSlowDisk(ctx, func(dir string) error { return scatterOn(ctx, o, &b, "slow disk", dir) })
	fmt.Print(b.String())
	return b.String(), err
}

// withSlowDisk mounts a file system that simulates network storage: each read takes a millisecond,
// and reads run in parallel. It needs root.
func withSlowDisk(ctx context.Context, use func(dir string) error) (err error) {
	s, err := startForeign(ctx, "nbdkit", func(port string) []string {
		return nbdkit(port, "--threads=32", "--filter=delay", "memory", "16G", "rdelay=1ms")
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()

	m, err := harness.Attach(ctx, s.uri)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()

	if _, err := harness.Run(ctx, "losetup", "--direct-io=on", m.Device()); err != nil {
		return err
	}
	if err := m.Format(ctx); err != nil {
		return err
	}
	return use(m.Dir)
}

// scatterOn measures with all of Weir's files under parent, and adds the rows to table.
func scatterOn(ctx context.Context, o options, table *strings.Builder, name, parent string) (err error) {
	dir, err := os.MkdirTemp(parent, "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	s := &scattering{dir: dir, disk: filepath.Join(dir, "standby.raw"), order: rand.Perm(exportBytes / leaf.BlockSize)}
	if s.weir, err = weirUp(ctx, o, filepath.Join(dir, "weir"), "--disk=v:raw:"+s.disk); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.weir.Kill()) }()

	if s.host, err = client.Dial(s.weir.Addresses.NBD, "v"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.host.Close()) }()

	if err := fillScattered(s.weir.Addresses.NBD, exportBytes); err != nil {
		return err
	}
	if err := settled(ctx, s.weir, true); err != nil {
		return err
	}

	for _, kind := range scatteredContents {
		contenders := []func() (figure, error){
			func() (figure, error) { return s.rate(ctx, kind.change, readAll) },
			func() (figure, error) { return s.rate(ctx, kind.change, dropCached) },
			func() (figure, error) { return s.diskRate(1) },
			func() (figure, error) { return s.diskRate(32) },
		}

		figures, err := takeTurns(o.rounds, len(contenders), func(i int) (figure, error) { return contenders[i]() })
		if err != nil {
			return err
		}

		line := []string{name + ", " + kind.name}
		for _, f := range figures {
			line = append(line, spread("%.0f", each(f, figure.getRate)))
		}

		row(table, append(line, spread("%.0f", each(figures[0], figure.getCPU))))
	}

	return nil
}

// scattering holds the daemon and client of the job "scattered".
type scattering struct {
	dir, disk string
	weir      *harness.Daemon
	host      *client.Client
	order     []int // blocks that were not changed yet
}

// firstContent fills p with a block's initial content. Every other MiB of the volume holds table
// rows. In the rest, half of each block is random and half is zero.
func firstContent(p []byte, block int) {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(block))
	source := rand.NewChaCha8(seed)
	if block*leaf.BlockSize>>20%2 == 1 {
		fillRows(p, rand.New(source))
		return
	}
	clear(p)
	_, _ = source.Read(p[:leaf.BlockSize/2]) // never fails
}

// fillRows fills p with table rows that differ in a few fields.
func fillRows(p []byte, rnd *rand.Rand) {
	cities := []string{"Amsterdam", "Buenos Aires", "Copenhagen", "Dar es Salaam"}
	for len(p) > 0 {
		p = p[copy(p, fmt.Sprintf("%08d|customer-%05d|%-24s|order received and awaiting payment|%07d|2026-01-%02d\n", rnd.IntN(1e8),
			rnd.IntN(1e5), cities[rnd.IntN(len(cities))], rnd.IntN(1e7), 1+rnd.IntN(28))):]
	}
}

// randomPrefix returns a change that replaces the first n bytes of a block with random bytes.
func randomPrefix(n int) func(p []byte, block int) {
	return func(p []byte, block int) {
		firstContent(p, block)
		for at := 0; at < n; at += 8 {
			binary.LittleEndian.PutUint64(p[at:], rand.Uint64())
		}
	}
}

// otherRows is a change that replaces a block with new table rows.
func otherRows(p []byte, block int) { fillRows(p, rand.New(rand.NewPCG(1, uint64(block)))) }

// fillScattered writes firstContent to the export v at addr, which has the given size, and flushes
// it.
func fillScattered(addr string, size int64) (err error) {
	host, err := client.Dial(addr, "v")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, host.Close()) }()

	p := make([]byte, 1<<20)
	for off := 0; off < int(size); off += len(p) {
		for at := 0; at < len(p); at += leaf.BlockSize {
			firstContent(p[at:at+leaf.BlockSize], (off+at)/leaf.BlockSize)
		}
		if err := host.WriteAt(p, int64(off), false); err != nil {
			return err
		}
	}

	return host.Flush()
}

// rate writes scattered blocks with the given content, and measures from the first write until the
// standby disk and the base have the last. It first calls prepare on each of Weir's files.
func (s *scattering) rate(ctx context.Context, content func(p []byte, block int), prepare func(*os.File) error) (figure, error) {
	if len(s.order) < scatteredBlocks {
		return figure{}, errors.New("too many rounds for the size of the export")
	}
	if err := eachFile(s.dir, prepare); err != nil {
		return figure{}, err
	}

	blocks, data := s.order[:scatteredBlocks], make([]byte, scatteredBlocks*leaf.BlockSize)
	s.order = s.order[scatteredBlocks:]
	for i, block := range blocks {
		content(data[i*leaf.BlockSize:][:leaf.BlockSize], block)
	}

	return ours("weir", s.weir, true).turn(ctx, func() (float64, time.Duration, error) {
		began := time.Now()
		for i, block := range blocks {
			if err := s.host.WriteAt(data[i*leaf.BlockSize:][:leaf.BlockSize], int64(block)*leaf.BlockSize, false); err != nil {
				return 0, 0, err
			}
		}
		return scatteredBlocks, time.Since(began), nil
	})
}

// diskRate returns the disk's random block reads per second with the given number of concurrent
// readers.
func (s *scattering) diskRate(readers int) (figure, error) {
	const reads = 2048
	f, err := vfs.OS{}.OpenDirect(s.disk)
	if err != nil {
		return figure{}, err
	}
	defer f.Close()

	var all errgroup.Group
	began := time.Now()

	for range readers {
		all.Go(func() (err error) {
			p := vfs.AlignedBuffer(leaf.BlockSize)
			for i := 0; i < reads/readers && err == nil; i++ {
				_, err = f.ReadAt(p, rand.Int64N(exportBytes/leaf.BlockSize)*leaf.BlockSize)
			}
			return err
		})
	}

	err = all.Wait()
	return figure{rate: reads / time.Since(began).Seconds()}, err
}

// eachFile calls use for each regular file under dir. It skips files that are removed during the
// walk.
func eachFile(dir string, use func(*os.File) error) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				err = errors.Join(use(f), f.Close())
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func readAll(f *os.File) error {
	_, err := f.WriteTo(new(transfer))
	return err
}

func dropCached(f *os.File) error {
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}
