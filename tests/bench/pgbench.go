package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

const (
	pgClients     = 8
	pgBuffers     = "128MB"  // pgbench's tables take 15 MB for each unit of -scale
	pgScaleBytes  = 32 << 20 // size of the volume for each unit of -scale
	pgLogBytes    = 2 << 30  // and for PostgreSQL's write-ahead log, which has a soft limit of 1 GiB
	pgComparedMax = 90       // seconds; a longer run shows how the lag develops, which needs no peer
	lagPeriods    = 10       // rows of the table of the lag
)

// pgbenchRun holds the transactions per second of one round, and the samples of Weir's status.
type pgbenchRun struct {
	ours, nbdkit, mirror float64
	samples              []sample
}

// measurePgbench runs PostgreSQL on a file system on nbdkit, on QEMU with a mirror, and on a volume of Weir with a standby disk.
// pgbench runs as fast as it can for -seconds. The job needs root.
func measurePgbench(ctx context.Context, o options) (string, error) {
	o.export = int64(o.scale)*pgScaleBytes + pgLogBytes
	var runs []pgbenchRun
	for range o.rounds {
		plain, err := pgbenchOnPeer(ctx, o, startNbdkit)
		if err != nil {
			return "", err
		}
		mirrored, err := pgbenchOnPeer(ctx, o, startMirror)
		if err != nil {
			return "", err
		}
		ours, samples, err := pgbenchOnWeir(ctx, o)
		if err != nil {
			return "", err
		}
		runs = append(runs, pgbenchRun{meanRate(ours[:min(len(ours), len(plain))]), meanRate(plain), meanRate(mirrored), samples})
		fmt.Print(lagTable(samples))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d -scale %d -writes %s pgbench`, %s\n\n", o.seconds, o.rounds, o.scale, o.writes, machine())
	row(&b, []string{"measure", "result"})
	b.WriteString("|---|---:|\n")
	line := func(name, format string, figure func(pgbenchRun) float64) {
		row(&b, []string{name, spread(format, each(runs, figure))})
	}
	line(fmt.Sprintf("transactions a second, %d clients", pgClients), "%.0f", func(r pgbenchRun) float64 { return r.ours })
	line("÷ "+peerFor(o.writes), "%.2f", func(r pgbenchRun) float64 { return r.ours / r.nbdkit })
	line("÷ "+mirrorName, "%.2f", func(r pgbenchRun) float64 { return r.ours / r.mirror })
	line("highest lag at the provider, s", "%.1f", func(r pgbenchRun) float64 {
		return slices.Max(each(r.samples, func(s sample) float64 { return s.group.LagSeconds }))
	})
	line("highest lag at the standby disk, at most, s", "%.1f", func(r pgbenchRun) float64 {
		return slices.Max(each(r.samples, func(s sample) float64 { return diskLag(r.samples, s) }))
	})
	fmt.Print(b.String())
	return b.String(), nil
}

// pgbenchOnWeir returns the transactions of each second, and the samples of the status.
func pgbenchOnWeir(ctx context.Context, o options) (tps []float64, list []sample, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", o.writes, "--disk=v:raw:"+filepath.Join(dir, "standby.raw"))
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, d.Kill()) }()
	err = withPostgres(ctx, o, uriOf(d), func(db postgres) (err error) {
		if err := waitFor(ctx, d)(); err != nil {
			return err
		}
		list, err = sampled(ctx, d, func() (err error) {
			tps, err = db.bench(ctx, o.seconds)
			return err
		})
		return err
	})
	return tps, list, err
}

// startNbdkit starts nbdkit on an empty file in dir. A host's writes are as durable as in Weir's mode o.writes.
func startNbdkit(ctx context.Context, o options, dir string) (*server, error) {
	p, err := peer(ctx, o, dir, peerFor(o.writes))
	if err != nil {
		return nil, err
	}
	return &server{name: p.name, uri: p.uri, stop: p.stop}, nil
}

// pgbenchOnPeer returns the transactions of each second on the server that start returns.
func pgbenchOnPeer(ctx context.Context, o options, start func(context.Context, options, string) (*server, error)) (tps []float64, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p, err := start(ctx, o, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	err = withPostgres(ctx, o, p.uri, func(db postgres) (err error) {
		if p.settle != nil {
			if err := p.settle(ctx); err != nil {
				return err
			}
		}
		tps, err = db.bench(ctx, min(o.seconds, pgComparedMax))
		return err
	})
	return tps, err
}

// lagTable summarizes the samples in at most lagPeriods rows.
func lagTable(list []sample) string {
	var b strings.Builder
	row(&b, []string{"until second", "host, MB/s", "link, MB/s", "weir, cores", "lag, median s", "highest", "at the standby disk at most, median s", "highest"})
	b.WriteString(strings.Repeat("|---:", 8) + "|\n")
	first := list[0]
	for part := range slices.Chunk(list[1:], (len(list)+lagPeriods-2)/lagPeriods) {
		var lags, diskLags []float64
		for _, s := range part {
			lags, diskLags = append(lags, s.group.LagSeconds), append(diskLags, diskLag(list, s))
		}
		last := part[len(part)-1]
		var line []string
		seconds := max(last.at.Sub(first.at).Seconds(), 0.001)
		for _, v := range []float64{last.at.Sub(list[0].at).Seconds(), float64(last.host-first.host) / 1e6 / seconds,
			float64(last.group.Wire.SentBytes-first.group.Wire.SentBytes) / 1e6 / seconds, (last.cpu - first.cpu).Seconds() / seconds,
			median(lags), slices.Max(lags), median(diskLags), slices.Max(diskLags)} {
			line = append(line, fmt.Sprintf("%.1f", v))
		}
		row(&b, line)
		first = last
	}
	return b.String()
}

// diskLag returns an upper bound, in seconds, on the age of the oldest write that the standby disk lacks in the sample s. That write
// was not committed in any earlier sample whose committed point the disk holds.
func diskLag(list []sample, s sample) float64 {
	from := list[0]
	for _, earlier := range list {
		if !earlier.at.After(s.at) && earlier.group.Committed.End <= s.diskEnd {
			from = earlier
		}
	}
	return s.at.Sub(from.at).Seconds() + from.group.LagSeconds
}

// postgres is a PostgreSQL server that listens only on a Unix socket.
type postgres struct {
	bin    string // directory of its programs
	socket string // directory of its socket and log
}

// postgresPrograms returns the directory of the newest installed version.
func postgresPrograms() (string, error) {
	versions, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if len(versions) == 0 {
		return "", errors.New("PostgreSQL is not installed; install the package postgresql")
	}
	return slices.Max(versions), nil
}

// withPostgres creates a file system on the export, and a server with pgbench's tables in it. It calls use, and cleans up.
func withPostgres(ctx context.Context, o options, uri string, use func(postgres) error) (err error) {
	bin, err := postgresPrograms()
	if err != nil {
		return err
	}
	m, err := harness.Attach(ctx, uri)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if err := m.Format(ctx); err != nil {
		return err
	}
	db, data := postgres{bin: bin}, filepath.Join(m.Dir, "data")
	if db.socket, err = os.MkdirTemp("", "weir-pg-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(db.socket)) }()
	if _, err := harness.Run(ctx, "install", "-d", "-m", "700", "-o", "postgres", data, db.socket); err != nil {
		return err
	}
	if _, err := db.run(ctx, "initdb", "-D", data, "-A", "trust", "-E", "UTF8", "--locale", "C"); err != nil {
		return err
	}
	settings := fmt.Sprintf("-c listen_addresses= -k %s -c shared_buffers=%s", db.socket, pgBuffers)
	if _, err := db.run(ctx, "pg_ctl", "-w", "-D", data, "-l", filepath.Join(db.socket, "log"), "-o", settings, "start"); err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
		defer cancel()
		_, stopErr := db.run(ctx, "pg_ctl", "-w", "-D", data, "-m", "immediate", "stop")
		err = errors.Join(err, stopErr)
	}()
	if _, err := db.run(ctx, "pgbench", "-qi", "-s", strconv.Itoa(o.scale), "postgres"); err != nil {
		return err
	}
	if _, err := db.run(ctx, "psql", "-Xc", "checkpoint", "postgres"); err != nil {
		return err
	}
	return use(db)
}

// run runs one of PostgreSQL's programs as the user postgres.
func (db postgres) run(ctx context.Context, program string, args ...string) (string, error) {
	return harness.Run(ctx, db.command(program, args...)...)
}

func (db postgres) command(program string, args ...string) []string {
	return append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups",
		"env", "--chdir=/", "HOME=" + db.socket, "PGHOST=" + db.socket, filepath.Join(db.bin, program)}, args...)
}

var progressLine = regexp.MustCompile(`(?m)^progress: [0-9.]+ s, ([0-9.]+) tps`)

// bench runs pgbench's default transactions, and returns their number in each second.
func (db postgres) bench(ctx context.Context, seconds int) (tps []float64, err error) {
	out, err := db.run(ctx, "pgbench", "-n", "-M", "prepared", "-P", "1", "-c", strconv.Itoa(pgClients), "-T", strconv.Itoa(seconds), "postgres")
	if err != nil {
		return nil, err
	}
	for _, found := range progressLine.FindAllStringSubmatch(out, -1) {
		rate, err := strconv.ParseFloat(found[1], 64)
		if err != nil {
			return nil, err
		}
		tps = append(tps, rate)
	}
	if tps == nil {
		return nil, fmt.Errorf("pgbench printed no rate:\n%s", out)
	}
	return tps, nil
}

func meanRate(rates []float64) (mean float64) {
	for _, r := range rates {
		mean += r / float64(len(rates))
	}
	return mean
}
