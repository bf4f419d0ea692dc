package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

const (
	sysbenchRows = 400_000
	sysbenchRate = 100 // transactions a second
)

// databaseEngine is a database server from Debian. The buffers are small and the checkpoints
// frequent, so that a run of minutes writes pages as a large database does.
type databaseEngine struct {
	name       string
	shutdown   syscall.Signal
	commands   func(data, sockets string) (engineCommands, error)
	settings   []string // further options of the server
	storage    fileSystem
	streamsWAL bool // it has PostgreSQL's streaming replication
}

// fileSystem says how a database's volume is formatted and mounted.
type fileSystem struct {
	format  []string // the path follows
	options string
}

var (
	ext4            = fileSystem{[]string{"mkfs.ext4", "-q", "-E", "assume_storage_prezeroed=1"}, "defaults"}
	btrfs           = fileSystem{[]string{"mkfs.btrfs", "-q"}, "defaults"}
	compressedBtrfs = fileSystem{btrfs.format, "compress=zstd"}
)

// engineCommands has the command lines for one server.
type engineCommands struct {
	create      [][]string
	serve, ping []string
	bulkLoad    []string // further options of serve while the table is filled
	connect     []string // options of sysbench
}

var databaseEngines = []databaseEngine{
	{name: "PostgreSQL", shutdown: syscall.SIGINT, commands: postgresCommands, storage: ext4, streamsWAL: true},
	{name: "MariaDB", shutdown: syscall.SIGTERM, commands: mariaDBCommands, storage: ext4},
}

// variant returns the engine with another file system or further settings. Its image is kept under
// the new name.
func (e databaseEngine) variant(suffix string, storage fileSystem, settings ...string) databaseEngine {
	e.name += " " + suffix
	e.storage = storage
	e.settings = settings
	return e
}

func postgresCommands(data, sockets string) (engineCommands, error) {
	bin, err := postgresPrograms()
	db := postgres{bin: bin, socket: sockets}
	return engineCommands{
		create: [][]string{
			{"install", "-d", "-m", "700", "-o", "postgres", data},
			db.command("initdb", "-D", data, "-A", "trust", "-E", "UTF8", "--locale", "C", "--no-sync"),
		},
		serve:    db.command("postgres", "-D", data, "-k", sockets, "--listen_addresses=", "--checkpoint_timeout=30", "--shared_buffers=64MB"),
		ping:     db.command("pg_isready"),
		bulkLoad: []string{"--fsync=off", "--max_wal_size=256MB"},
		connect:  []string{"--db-driver=pgsql", "--pgsql-host=" + sockets, "--pgsql-user=postgres", "--pgsql-db=postgres"},
	}, err
}

func mariaDBCommands(data, sockets string) (engineCommands, error) {
	socket := filepath.Join(sockets, "socket")
	return engineCommands{
		create: [][]string{{"mariadb-install-db", "--no-defaults", "--datadir=" + data, "--user=root"}},
		serve: []string{"mariadbd", "--no-defaults", "--datadir=" + data, "--user=root", "--socket=" + socket, "--skip-networking",
			"--innodb-buffer-pool-size=64M"},
		ping:     []string{"mariadb", "--no-defaults", "--socket=" + socket, "-e", "select 1"},
		bulkLoad: []string{"--innodb-buffer-pool-size=1G", "--innodb-flush-log-at-trx-commit=0"},
		connect:  []string{"--db-driver=mysql", "--mysql-socket=" + socket, "--mysql-user=root", "--mysql-db=test"},
	}, nil
}

// databaseImage is a file system with sysbench's table.
type databaseImage struct {
	engine databaseEngine
	rows   int
	size   int64
}

// copyTo creates a sparse copy of the image. The original is made once, and kept in the directory
// of -images.
func (m databaseImage) copyTo(ctx context.Context, o options, path string) error {
	o.imageMiB = m.size >> 20
	kind := imageKind{name: fmt.Sprintf("%s-%d", m.engine.name, m.rows), make: m.create}
	original, err := kind.in(ctx, o, "")
	if err != nil {
		return err
	}
	return runAll(ctx, [][]string{{"cp", "--sparse=always", original, path}, {"sync", path}})
}

func (m databaseImage) create(ctx context.Context, path string, size int64) error {
	if err := createSparse(path, size); err != nil {
		return err
	}

	return withTempDir("", func(dir string) (err error) {
		format := append(slices.Clone(m.engine.storage.format), path)
		mount := []string{"mount", "-o", "loop,discard," + m.engine.storage.options, path, dir}
		if err := runAll(ctx, [][]string{format, mount}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, runAll(context.WithoutCancel(ctx), [][]string{{"umount", dir}})) }()
		return m.serve(ctx, dir, true, func(db runningDatabase) error {
			_, err := harness.Run(ctx, db.sysbench("prepare")...)
			return err
		})
	})
}

// attach mounts a copy of the image from an NBD export, and runs the database during use. When it
// returns, all writes are flushed.
func (m databaseImage) attach(ctx context.Context, uri string, use func(runningDatabase) error) (err error) {
	mount, err := harness.Attach(ctx, uri, "--connections=1")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mount.Close()) }()
	if _, err := harness.Run(ctx, "mount", "-o", m.engine.storage.options, mount.Device(), mount.Dir); err != nil {
		return err
	}
	return m.serve(ctx, mount.Dir, false, use)
}

// serve runs the server on the file system at dir during use, and shuts it down cleanly.
func (m databaseImage) serve(ctx context.Context, dir string, create bool, use func(runningDatabase) error) error {
	return withTempDir("", func(sockets string) error {
		c, err := m.engine.commands(filepath.Join(dir, "data"), sockets)
		if err != nil {
			return err
		}

		c.serve = append(c.serve, m.engine.settings...)
		setup := [][]string{{"chown", "postgres", sockets}}
		if create {
			setup = append(setup, c.create...)
			c.serve = append(c.serve, c.bulkLoad...)
		}

		if err := runAll(ctx, setup); err != nil {
			return err
		}

		_, err = during(ctx, c.serve, m.engine.shutdown, func(ctx context.Context) error {
			for runAll(ctx, [][]string{c.ping}) != nil {
				if err := sleep(ctx, 200*time.Millisecond); err != nil {
					return err
				}
			}
			return use(runningDatabase{dir: dir, sockets: sockets, rows: m.rows, connect: c.connect})
		})
		return err
	})
}

// during runs a program until work returns, then ends it with a signal, and returns its output. If
// the program ends earlier, the context of work is canceled, and the result is an error.
func during(ctx context.Context, argv []string, stop syscall.Signal, work func(context.Context) error) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(stop) }

	output := make(chan string)
	go func() {
		out, err := cmd.CombinedOutput()
		cancel(fmt.Errorf("%s has ended early: %v\n%s", cmd, err, out))
		output <- string(out)
	}()

	err := errors.Join(work(ctx), context.Cause(ctx))
	cancel(nil)
	return <-output, err
}

// withTempDir calls use with a new directory in parent, or in the default place, and removes it
// afterwards.
func withTempDir(parent string, use func(dir string) error) error {
	dir, err := os.MkdirTemp(parent, "weir-bench-")
	if err != nil {
		return err
	}
	return errors.Join(use(dir), os.RemoveAll(dir))
}

// runningDatabase is a server that accepts connections.
type runningDatabase struct {
	dir     string // where its file system is mounted
	sockets string // directory
	rows    int
	connect []string
}

// postgres returns the server, which must be PostgreSQL.
func (db runningDatabase) postgres() (postgres, error) {
	bin, err := postgresPrograms()
	return postgres{bin: bin, socket: db.sockets}, err
}

func (db runningDatabase) sysbench(args ...string) []string {
	argv := []string{"sysbench", "oltp_write_only", fmt.Sprint("--table-size=", db.rows), "--rand-type=uniform", "--threads=4"}
	return append(append(argv, db.connect...), args...)
}

var sysbenchReport = regexp.MustCompile(`tps: ([0-9.]+)`)

// load offers rate transactions a second during work, and returns the rate that the database has
// achieved.
func (db runningDatabase) load(ctx context.Context, rate int, work func(context.Context) error) (float64, error) {
	argv := db.sysbench(fmt.Sprint("--rate=", rate), "--time=86400", "--report-interval=1", "run")
	out, err := during(ctx, append([]string{"stdbuf", "-oL"}, argv...), syscall.SIGTERM, work)
	if err != nil {
		return 0, err
	}

	var rates []float64
	for _, found := range sysbenchReport.FindAllStringSubmatch(out, -1) {
		rate, err := strconv.ParseFloat(found[1], 64)
		if err != nil {
			return 0, err
		}
		rates = append(rates, rate)
	}

	if meanRate(rates) == 0 {
		return 0, fmt.Errorf("sysbench completed no transaction:\n%s", out)
	}
	return meanRate(rates), nil
}
