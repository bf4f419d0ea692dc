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
	pgClients    = 8
	pgBuffers    = "128MB"  // pgbench's tables take 15 MB for each unit of -scale
	pgScaleBytes = 32 << 20 // size of the volume for each unit of -scale
	pgLogBytes   = 2 << 30  // and for PostgreSQL's write-ahead log, which has a soft limit of 1 GiB
	lagPeriods   = 10       // rows of the table of the lag
)

// pgbenchTurn holds the transactions per second of one turn. A turn of Weir also has samples of its
// status.
type pgbenchTurn struct {
	figure
	samples []sample
}

// pgbenchPhase is a case of the job "pgbench". After a checkpoint, PostgreSQL writes each page that
// it changes to its WAL in full, so the same transactions write several times as many bytes.
type pgbenchPhase struct {
	name        string
	checkpoints bool // one precedes the first turn, and one ends each turn
}

// pgbenchPhases must begin without checkpoints, while every page is still dirty from filling the
// tables.
var pgbenchPhases = []pgbenchPhase{{"between checkpoints", false}, {"after a checkpoint", true}}

// measurePgbench runs PostgreSQL on a volume of Weir with a standby disk, on nbdkit, and on QEMU
// with a mirror. The three databases take turns, in which pgbench runs as fast as it can for
// -seconds. The job needs root.
func measurePgbench(ctx context.Context, o options) (string, error) {
	o.export = int64(o.scale)*pgScaleBytes + pgLogBytes
	plain := asDurableAs(o.writes, "nbdkit file")
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d -scale %d -writes %s pgbench`, %s\n\n", o.seconds, o.rounds, o.scale, o.writes, machine())
	head(&b, "measure", "whole turn", "while pgbench runs")

	err := withServers(ctx, o, []starter{weirReplicating(o.writes), peer(plain), startMirror}, func(servers []*process) error {
		return withPostgresOnEach(ctx, o, servers, func(databases []postgres) error {
			for _, phase := range pgbenchPhases {
				turns, err := phase.run(ctx, o, servers, databases)
				if err != nil {
					return fmt.Errorf("%s: %w", phase.name, err)
				}
				phase.addRows(&b, turns, plain, mirrorName)
			}
			return nil
		})
	})
	if err != nil {
		return "", err
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// run lets the databases take turns. Each is stored on the server with the same index.
func (p pgbenchPhase) run(ctx context.Context, o options, servers []*process, databases []postgres) ([][]pgbenchTurn, error) {
	for i, db := range databases {
		if err := p.settle(ctx, db, servers[i]); err != nil {
			return nil, err
		}
	}
	return takeTurns(o.rounds, len(servers), func(i int) (pgbenchTurn, error) {
		server := *servers[i]
		server.settle = func(ctx context.Context) error { return p.settle(ctx, databases[i], servers[i]) }
		return databases[i].turn(ctx, o, server)
	})
}

// settle makes the phase's checkpoint, writes what the file system has cached, and waits until the
// server has caught up.
func (p pgbenchPhase) settle(ctx context.Context, db postgres, server *process) error {
	if p.checkpoints {
		if _, err := db.query(ctx, "checkpoint"); err != nil {
			return err
		}
	}
	if _, err := harness.Run(ctx, "sync", "-f", db.data); err != nil || server.settle == nil {
		return err
	}
	return server.settle(ctx)
}

// addRows adds the figures of Weir, whose turns come first, and its ratios to the named peers.
func (p pgbenchPhase) addRows(b *strings.Builder, turns [][]pgbenchTurn, peers ...string) {
	weir := turns[0]
	row(b, []string{fmt.Sprintf("%s: transactions a second, %d clients", p.name, pgClients),
		spread("%.0f", each(weir, pgbenchTurn.getRate)), spread("%.0f", each(weir, pgbenchTurn.getHostRate))})

	for i, name := range peers {
		row(b, []string{"÷ " + name, ratio(weir, turns[1+i], pgbenchTurn.getRate), ratio(weir, turns[1+i], pgbenchTurn.getHostRate)})
	}

	highest := func(name string, lag func([]sample, sample) float64) {
		row(b, []string{name, noFigure, spread("%.1f", each(weir, func(t pgbenchTurn) float64 {
			return slices.Max(each(t.samples, func(s sample) float64 { return lag(t.samples, s) }))
		}))})
	}

	highest("highest lag at the provider, s", func(_ []sample, s sample) float64 { return s.group.LagSeconds })
	highest("highest lag at the standby disk, at most, s", diskLag)
}

// withPostgresOnEach calls use with a database on each server.
func withPostgresOnEach(ctx context.Context, o options, servers []*process, use func([]postgres) error) error {
	if len(servers) == 0 {
		return use(nil)
	}
	return withPostgres(ctx, o, servers[0].uri, func(first postgres) error {
		return withPostgresOnEach(ctx, o, servers[1:], func(rest []postgres) error { return use(append([]postgres{first}, rest...)) })
	})
}

// turn runs pgbench on the database, which is stored on server.
func (db postgres) turn(ctx context.Context, o options, server process) (t pgbenchTurn, err error) {
	var tps []float64
	bench := func() (err error) {
		tps, err = db.bench(ctx, o.seconds)
		return err
	}

	t.figure, err = server.turn(ctx, func() (transactions float64, took time.Duration, err error) {
		if server.daemon == nil {
			err = bench()
		} else {
			t.samples, err = sampled(ctx, server.daemon, bench)
		}
		return meanRate(tps) * float64(o.seconds), time.Duration(o.seconds) * time.Second, err
	})
	if err != nil {
		return t, fmt.Errorf("%s: %w", server.name, err)
	}

	fmt.Printf("%s: %.0f transactions a second, and %.0f while pgbench runs\n", server.name, t.rate, t.hostRate)
	if t.samples != nil {
		fmt.Print(lagTable(t.samples))
	}
	return t, nil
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

// diskLag returns an upper bound, in seconds, on the age of the oldest write that the standby disk
// lacks in the sample s. That write was not committed in any earlier sample whose committed point
// the disk holds.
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
	data   string // directory of its tables; only withPostgres sets it
}

// postgresPrograms returns the directory of the newest installed version.
func postgresPrograms() (string, error) {
	versions, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if len(versions) == 0 {
		return "", errors.New("PostgreSQL is not installed; install the package postgresql")
	}
	return slices.Max(versions), nil
}

// withPostgres creates a file system on the export, and a server with pgbench's tables in it. It
// calls use, and cleans up.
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

	db := postgres{bin: bin, data: filepath.Join(m.Dir, "data")}
	if db.socket, err = os.MkdirTemp("", "weir-pg-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(db.socket)) }()

	if _, err := harness.Run(ctx, "install", "-d", "-m", "700", "-o", "postgres", db.data, db.socket); err != nil {
		return err
	}
	if _, err := db.run(ctx, "initdb", "-D", db.data, "-A", "trust", "-E", "UTF8", "--locale", "C"); err != nil {
		return err
	}

	settings := fmt.Sprintf("-c listen_addresses= -k %s -c shared_buffers=%s", db.socket, pgBuffers)
	if _, err := db.run(ctx, "pg_ctl", "-w", "-D", db.data, "-l", filepath.Join(db.socket, "log"), "-o", settings, "start"); err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
		defer cancel()
		_, stopErr := db.run(ctx, "pg_ctl", "-w", "-D", db.data, "-m", "immediate", "stop")
		err = errors.Join(err, stopErr)
	}()

	if _, err := db.run(ctx, "pgbench", "-qi", "-s", strconv.Itoa(o.scale), "postgres"); err != nil {
		return err
	}
	return use(db)
}

// run runs one of PostgreSQL's programs as the user postgres.
func (db postgres) run(ctx context.Context, program string, args ...string) (string, error) {
	return harness.Run(ctx, db.command(program, args...)...)
}

// query runs an SQL statement, and returns its result without a heading.
func (db postgres) query(ctx context.Context, statement string) (string, error) {
	return db.run(ctx, "psql", "-XAtc", statement, "postgres")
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
