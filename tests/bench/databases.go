package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

const (
	databaseVolumeBytes = 100 << 30
	databaseWarmUp      = 10 * time.Second
)

// databaseCase is a row of the job "databases".
type databaseCase struct {
	name        string
	image       databaseImage
	rate        int    // transactions a second
	kbit        int    // of the link; 0 is unlimited
	busy        bool   // an endless loop runs for each core
	sensitivity string // "" is the default
}

func databaseCases() (all []databaseCase) {
	for _, engine := range databaseEngines {
		small := databaseImage{engine, sysbenchRows, databaseVolumeBytes}
		large := databaseImage{engine, 10 * sysbenchRows, databaseVolumeBytes}
		for _, c := range []databaseCase{
			{name: "default", image: small, rate: sysbenchRate},
			{name: "4 Mbit/s", image: small, rate: sysbenchRate, kbit: 4000},
			{name: "ten times the rows", image: large, rate: sysbenchRate},
			{name: "300 transactions a second", image: small, rate: 300},
			{name: "busy cores", image: small, rate: sysbenchRate, busy: true},
		} {
			c.name = engine.name + ", " + c.name
			all = append(all, c)
		}
	}

	return append(all, hardCases()...)
}

// hardCases compress above the volume, which hides most small changes from Weir. The default cases
// and btrfs without compression show the gain from turning that off.
func hardCases() (all []databaseCase) {
	postgres, mariaDB := databaseEngines[0], databaseEngines[1]

	add := func(engine databaseEngine, suffix, sensitivity string) {
		image := databaseImage{engine, sysbenchRows, databaseVolumeBytes}
		all = append(all, databaseCase{
			name:        engine.name + suffix,
			image:       image,
			rate:        sysbenchRate,
			sensitivity: sensitivity,
		})
	}

	for _, engine := range []databaseEngine{
		mariaDB.variant("with compressed pages", ext4, "--innodb-compression-default=ON"),
		postgres.variant("with a compressed WAL", ext4, "--wal_compression=lz4"),
		postgres.variant("on btrfs with zstd", compressedBtrfs),
	} {
		add(engine, "", "")
		add(engine, ", `thorough`", "thorough")
	}

	add(postgres.variant("on btrfs", btrfs), "", "")
	return all
}

// The columns of the job "databases" that the plot uses.
const (
	weirShareColumn = "÷ `zstd -3`"
	longShareColumn = "`--long=27` ÷ `zstd -3`"
)

// databasesJob runs sysbench at a steady rate on a volume with a standby disk. The peer is zstd on
// the NBD requests of the same run, which is what a compressing proxy of a block mirror would send.
// For PostgreSQL, a second peer is zstd on the WAL of its own streaming replication. A case fails
// unless the standby disk ends equal to the volume.
func databasesJob() databaseJob {
	job := databaseJob{
		name: "databases",
		method: func(o options) string {
			return fmt.Sprintf("`go run ./tests/bench -seconds %d databases`, one run of each case", o.seconds)
		},
		columns: []string{"case", "seconds", "transactions a second", "written, MiB", "Weir, MiB",
			weirShareColumn, longShareColumn, "WAL with `zstd -3`, MiB", "WAL with `--long=27`, MiB",
			"gateway, processor s", "node, processor s", "median lag, s", "highest lag, s", "standby disk equal after, s"},
	}
	for _, c := range databaseCases() {
		job.rows = append(job.rows, databaseRow{name: c.name, measure: c.measure})
	}
	return job
}

func (c databaseCase) measure(ctx context.Context, o options) (figures []string, err error) {
	err = withTempDir("", func(dir string) (err error) {
		figures, err = c.measureIn(ctx, o, dir)
		return err
	})
	return figures, err
}

func (c databaseCase) measureIn(ctx context.Context, o options, dir string) (figures []string, err error) {
	err = withDatabaseSites(ctx, o, c.image, dir, func(s databaseSites) error {
		if err := s.protect(ctx); err != nil {
			return err
		}
		if err := s.weir(ctx, "wait", "v", "--timeout", "1h"); err != nil {
			return err
		}

		if c.sensitivity != "" {
			if err := s.weir(ctx, "volume", "sensitivity", "v", c.sensitivity); err != nil {
				return err
			}
		}

		err := withRecording(s.gateway.Addresses.NBD, func(addr string, requests *os.File) error {
			return c.image.attach(ctx, "nbd://"+addr+"/v", func(db runningDatabase) error {
				return withWALStream(ctx, c.image.engine, db, func(ctx context.Context, wal *walStream) (err error) {
					r := databaseRun{databaseCase: c, sites: s, db: db, requests: requests, wal: wal}
					figures, err = r.run(ctx, o)
					return err
				})
			})
		})
		if err != nil {
			return err
		}
		if err := waitFor(ctx, s.gateway)(); err != nil {
			return err
		}
		return s.compare(ctx)
	})
	return figures, err
}

// withRecording calls use with an address that leads to the server, and a file in memory that
// receives all that the client sends.
func withRecording(server string, use func(addr string, requests *os.File) error) error {
	requests, err := os.CreateTemp("/dev/shm", "weir-bench-")
	if err != nil {
		return err
	}
	defer requests.Close()

	if err := os.Remove(requests.Name()); err != nil {
		return err
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}

	stop := startRelay(l, server, func(to io.Writer, from io.Reader) error {
		_, err := io.Copy(io.MultiWriter(requests, to), from)
		return err
	})
	defer stop()
	return use(l.Addr().String(), requests)
}

// databaseRun is a case whose database is running.
type databaseRun struct {
	databaseCase
	sites    databaseSites
	db       runningDatabase
	requests *os.File
	wal      *walStream // nil unless the engine has one
}

// databaseCounters are read when the standby disk has all earlier writes.
type databaseCounters struct {
	gateway  sample
	node     time.Duration // processor time
	recorded int64         // bytes of requests
	wal      int64         // offset in the WAL
}

func (c databaseCounters) linkBytes() float64 {
	wire := c.gateway.group.Wire
	return float64(wire.SentBytes + wire.ReceivedBytes)
}

func (r databaseRun) run(ctx context.Context, o options) ([]string, error) {
	if _, err := r.db.load(ctx, r.rate, func(ctx context.Context) error { return sleep(ctx, databaseWarmUp) }); err != nil {
		return nil, err
	}

	before, err := r.settle(ctx)
	if err != nil {
		return nil, err
	}

	var after databaseCounters
	var samples []sample
	var rate float64
	err = r.underPressure(ctx, o, func(ctx context.Context) (err error) {
		rate, err = r.db.load(ctx, r.rate, func(ctx context.Context) (err error) {
			samples, err = sampled(ctx, r.sites.gateway, func() error { return sleep(ctx, time.Duration(o.seconds)*time.Second) })
			return err
		})
		if err == nil {
			after, err = r.settle(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	fmt.Fprint(os.Stderr, lagTable(samples))
	plain, long, err := compressedSizes(ctx, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(r.requests, before.recorded, after.recorded-before.recorded))
		return err
	})
	if err != nil {
		return nil, err
	}

	plainWAL, longWAL, err := r.streamedWAL(ctx, before.wal, after.wal)
	if err != nil {
		return nil, err
	}

	sent := after.linkBytes() - before.linkBytes()
	lags := each(samples, func(s sample) float64 { return s.group.LagSeconds })
	return []string{
		fmt.Sprint(o.seconds),
		fmt.Sprintf("%.0f", rate),
		fmt.Sprint((after.gateway.host - before.gateway.host) >> 20),
		fmt.Sprintf("%.1f", sent/(1<<20)),
		fmt.Sprintf("%.3f", sent/plain),
		fmt.Sprintf("%.2f", long/plain),
		plainWAL,
		longWAL,
		fmt.Sprintf("%.1f", (after.gateway.cpu - before.gateway.cpu).Seconds()),
		fmt.Sprintf("%.1f", (after.node - before.node).Seconds()),
		fmt.Sprintf("%.1f", median(lags)),
		fmt.Sprintf("%.1f", slices.Max(lags)),
		fmt.Sprintf("%.1f", after.gateway.at.Sub(samples[len(samples)-1].at).Seconds()),
	}, nil
}

// underPressure runs work with the slow link or the busy cores of the case.
func (r databaseRun) underPressure(ctx context.Context, o options, work func(context.Context) error) error {
	switch {
	case r.kbit > 0:
		return withSlowLink(ctx, o, r.kbit, work)
	case r.busy:
		loops := []string{"sysbench", "cpu", fmt.Sprint("--threads=", runtime.NumCPU()), fmt.Sprint("--time=", o.seconds+600), "run"}
		_, err := during(ctx, loops, syscall.SIGTERM, work)
		return err
	}
	return work(ctx)
}

// settle waits until the standby disk has all writes so far. The database may continue a checkpoint
// meanwhile. The WAL and the recording are measured first, so that a peer is never charged for
// writes that Weir has not sent yet.
func (r databaseRun) settle(ctx context.Context) (c databaseCounters, err error) {
	if r.wal != nil {
		if c.wal, err = r.wal.position(ctx); err != nil {
			return c, err
		}
	}

	if _, err := harness.Run(ctx, "sync", "-f", r.db.dir); err != nil {
		return c, err
	}

	info, err := r.requests.Stat()
	if err != nil {
		return c, err
	}

	c.recorded = info.Size()
	if err := waitFor(ctx, r.sites.gateway)(); err != nil {
		return c, err
	}

	c.gateway, err = take(ctx, r.sites.gateway)
	if err != nil {
		return c, err
	}

	c.node, _, err = processorTime(r.sites.node.PID())
	return c, err
}

// streamedWAL returns the two cells for the WAL between two offsets. The peer is not charged for
// its protocol, or for flushing zstd.
func (r databaseRun) streamedWAL(ctx context.Context, from, to int64) (plainMiB, longMiB string, err error) {
	if r.wal == nil {
		return noFigure, noFigure, nil
	}
	if err := r.wal.await(ctx, to); err != nil {
		return "", "", err
	}
	plain, long, err := compressedSizes(ctx, func(w io.Writer) error { return r.wal.copyTo(w, from, to) })
	return fmt.Sprintf("%.1f", plain/(1<<20)), fmt.Sprintf("%.1f", long/(1<<20)), err
}

// compressedSizes returns the size of the output of write after zstd -3, without and with
// --long=27.
func compressedSizes(ctx context.Context, write func(io.Writer) error) (plain, long float64, err error) {
	if plain, err = compressedSize(ctx, write); err != nil {
		return 0, 0, err
	}
	long, err = compressedSize(ctx, write, "--long=27")
	return plain, long, err
}

func compressedSize(ctx context.Context, write func(io.Writer) error, flags ...string) (float64, error) {
	var output transfer
	cmd := exec.CommandContext(ctx, "zstd", append(flags, "-3", "-T0", "-qc")...)
	cmd.Stdout = &output

	input, err := cmd.StdinPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}

	err = errors.Join(write(input), input.Close(), cmd.Wait())
	return float64(output.sent), err
}

// databaseSites is a gateway with a copy of a database image, and a node at the other end of the
// link.
type databaseSites struct {
	*twoSites
	source, standby string // paths
}

func withDatabaseSites(ctx context.Context, o options, image databaseImage, dir string, use func(databaseSites) error) error {
	source := filepath.Join(dir, "source.raw")
	if err := image.copyTo(ctx, o, source); err != nil {
		return err
	}
	return withTwoSites(ctx, o, []string{"--disk-places", dir}, nil, func(s *twoSites) error {
		return use(databaseSites{s, source, filepath.Join(dir, "standby.raw")})
	})
}

func (s databaseSites) weir(ctx context.Context, args ...string) error {
	_, err := harness.Run(ctx, slices.Concat([]string{s.gateway.Binary}, args, []string{"--data", s.gateway.Data})...)
	return err
}

// protect adopts the image as the volume v, and adds its standby disk.
func (s databaseSites) protect(ctx context.Context) error {
	if err := s.weir(ctx, "volume", "create", "v", "--adopt", s.source); err != nil {
		return err
	}
	return s.weir(ctx, "disk", "add", "v", "raw", s.standby)
}

// compare returns an error unless the standby disk equals the volume.
func (s databaseSites) compare(ctx context.Context) error {
	_, err := harness.Run(ctx, "qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", uriOf(s.gateway), s.standby)
	return err
}
