package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

// The recorded load of the job "replay".
const (
	recordedCheckpoints  = 8
	recordedTransactions = 3000 // before each checkpoint
)

// recordedDatabase holds the writes of a database, and its volume before and after them.
type recordedDatabase struct {
	before, after string // paths of the images
	writes        []recordedWrite
	bytes         float64 // of the writes' data
}

// replayCosts are the counters of a replicating server, or their increase during a turn.
type replayCosts struct {
	source, destination time.Duration // processor time at each site
	link                float64       // bytes in both directions
}

// replicator is a server in the job "replay", together with its other site.
type replicator struct {
	*process
	replica string // path of the copy at the other site
	pids    []int
	costs   func() (replayCosts, error)
}

// replayTurn is the result of one replay.
type replayTurn struct {
	figure // in bytes per second
	replayCosts
}

// measureReplay records PostgreSQL's writes once, and replays them as fast as possible, so that the
// database needs no processor time. This tree, the newest release and QEMU's mirror through zstd
// take turns. Each turn has new servers with stable writes, and fails unless the copy at the other
// site equals the image on which the database ran. The job needs root.
func measureReplay(ctx context.Context, o options) (string, error) {
	o, err := withDatabaseDefaults(o)
	if err != nil {
		return "", err
	}

	o.export = databaseVolumeBytes
	o.writes = "stable"
	binary, err := newestRelease(ctx)
	if err != nil {
		return "", err
	}

	released := o
	released.binary = binary
	mirror := o
	mirror.idle = time.Second // it postpones no work

	contenders := []struct {
		name string
		options
		with func(ctx context.Context, o options, dir string, use func(replicator) error) error
	}{
		{"Weir", o, withReplicatingWeir},
		{releaseName, released, withReplicatingWeir},
		{mirrorName + " with zstd", mirror, withCompressingMirror},
	}

	var b strings.Builder
	err = withRecordedDatabase(ctx, o, func(db recordedDatabase) error {
		turns, err := takeTurns(o.rounds, len(contenders), func(i int) (t replayTurn, err error) {
			c := contenders[i]
			err = withTempDir("", func(dir string) error {
				return c.with(ctx, c.options, dir, func(r replicator) (err error) {
					t, err = db.turn(ctx, c.options, r)
					return err
				})
			})
			if err != nil {
				return t, fmt.Errorf("%s: %w", c.name, err)
			}

			fmt.Printf("%s: %.1f MB/s, %.1f MB on the link, processor time %v at the source and %v at the other site\n",
				c.name, t.rate/1e6, t.link/1e6, t.source, t.destination)
			return t, nil
		})
		if err != nil {
			return err
		}

		fmt.Fprintf(&b, "`go run ./tests/bench -idle %s -rounds %d replay`, %.0f MB of writes, %s\n\n", o.idle, o.rounds, db.bytes/1e6, machine())
		head(&b, "measure", contenders[0].name, contenders[2].name, "÷ the mirror", "÷ "+releaseName)
		db.addRows(&b, turns[0], turns[1], turns[2])
		return nil
	})

	fmt.Print(b.String())
	return b.String(), err
}

func (db recordedDatabase) addRows(b *strings.Builder, weir, released, mirror []replayTurn) {
	line := func(name, format string, get func(replayTurn) float64) {
		row(b, []string{name, spread(format, each(weir, get)), spread(format, each(mirror, get)),
			ratio(weir, mirror, get), spread("%.3f", ratios(weir, released, get))})
	}
	cores := func(used time.Duration) float64 { return used.Seconds() / (db.bytes / 10e6) }
	line("highest steady rate, MB/s", "%.1f", func(t replayTurn) float64 { return t.rate / 1e6 })
	line("rate during the load, MB/s", "%.1f", func(t replayTurn) float64 { return t.hostRate / 1e6 })
	line("link, MB", "%.1f", func(t replayTurn) float64 { return t.link / 1e6 })
	line("cores for 10 MB/s at the source", "%.2f", func(t replayTurn) float64 { return cores(t.source) })
	line("cores for 10 MB/s at the other site", "%.2f", func(t replayTurn) float64 { return cores(t.destination) })
}

// withRecordedDatabase runs PostgreSQL on nbdkit, and calls use with its writes.
func withRecordedDatabase(ctx context.Context, o options, use func(recordedDatabase) error) error {
	image := databaseImage{databaseEngines[0], sysbenchRows, o.export}
	return withTempDir("", func(dir string) (err error) {
		db := recordedDatabase{before: filepath.Join(dir, "before.raw"), after: filepath.Join(dir, "after.raw")}
		for _, path := range []string{db.before, db.after} {
			if err := image.copyTo(ctx, o, path); err != nil {
				return err
			}
		}

		stream, err := recordDatabase(ctx, image, db.after)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, unix.Munmap(stream)) }()

		if db.writes, err = parseRecording(stream); err != nil {
			return err
		}

		for _, w := range db.writes {
			db.bytes += float64(len(w.data))
		}

		return use(db)
	})
}

// recordDatabase runs the database in the copy of its image at path. It returns all NBD requests,
// in memory that the caller must unmap.
func recordDatabase(ctx context.Context, image databaseImage, path string) (stream []byte, err error) {
	server, err := startForeign(ctx, "nbdkit", func(port string) []string { return nbdkit(port, "file", path) })
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.stop()) }()

	err = withRecording(server.addr, func(addr string, requests *os.File) error {
		if err := image.attach(ctx, "nbd://"+addr+"/v", func(db runningDatabase) error { return db.runRecordedLoad(ctx) }); err != nil {
			return err
		}
		info, err := requests.Stat()
		if err != nil {
			return err
		}
		stream, err = unix.Mmap(int(requests.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
		return err
	})
	return stream, err
}

func (db runningDatabase) runRecordedLoad(ctx context.Context) error {
	server, err := db.postgres()
	if err != nil {
		return err
	}

	for range recordedCheckpoints {
		if _, err := harness.Run(ctx, db.sysbench("--time=0", fmt.Sprint("--events=", recordedTransactions), "run")...); err != nil {
			return err
		}
		if _, err := server.query(ctx, "checkpoint"); err != nil {
			return err
		}
	}

	return nil
}

// turn copies the database to r and replays its writes. The rate counts until r has caught up, and
// the costs until r is idle.
func (db recordedDatabase) turn(ctx context.Context, o options, r replicator) (t replayTurn, err error) {
	costsWhenIdle := func() (replayCosts, error) {
		if err := awaitIdle(ctx, o.idle, r.pids...); err != nil {
			return replayCosts{}, err
		}
		return r.costs()
	}

	if _, err := harness.Run(ctx, "nbdcopy", "--connections=1", "--destination-is-zero", "--flush", db.before, r.uri); err != nil {
		return t, err
	}
	if err := r.settle(ctx); err != nil {
		return t, err
	}

	before, err := costsWhenIdle()
	if err != nil {
		return t, err
	}

	t.figure, err = r.turn(ctx, func() (float64, time.Duration, error) {
		took, err := db.replayTo(ctx, r.uri)
		return db.bytes, took, err
	})
	if err != nil {
		return t, err
	}

	after, err := costsWhenIdle()
	if err != nil {
		return t, err
	}

	t.replayCosts = replayCosts{after.source - before.source, after.destination - before.destination, after.link - before.link}
	_, err = harness.Run(ctx, "qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", db.after, r.replica)
	return t, err
}

func (db recordedDatabase) replayTo(ctx context.Context, uri string) (time.Duration, error) {
	place, err := client.ParseURI(uri)
	if err != nil {
		return 0, err
	}

	host, err := client.Open(ctx, place)
	if err != nil {
		return 0, err
	}

	began := time.Now()
	err = replay(ctx, host, db.writes)
	took := time.Since(began)
	return took, errors.Join(err, host.Close())
}

func withReplicatingWeir(ctx context.Context, o options, dir string, use func(replicator) error) error {
	standby := filepath.Join(dir, "standby.raw")
	flags := []string{"--writes", o.writes, fmt.Sprint("--volume=v:", o.export), "--disk=v:raw:" + standby}
	return withTwoSites(ctx, o, nil, flags, func(s *twoSites) error {
		costs := func() (replayCosts, error) {
			gateway, err := take(ctx, s.gateway)
			if err != nil {
				return replayCosts{}, err
			}
			node, _, err := processorTime(s.node.PID())
			return replayCosts{gateway.cpu, node, databaseCounters{gateway: gateway}.linkBytes()}, err
		}
		return use(replicator{ours("weir", s.gateway, true), standby, []int{s.gateway.PID(), s.node.PID()}, costs})
	})
}

// withCompressingMirror runs QEMU's mirror through a zstd tunnel. Each end of the tunnel counts
// towards its site.
func withCompressingMirror(ctx context.Context, o options, dir string, use func(replicator) error) (err error) {
	m := &qemuMirror{source: filepath.Join(dir, "source.raw"), replica: filepath.Join(dir, "replica.raw")}
	if err := errors.Join(createSparse(m.source, o.export), createSparse(m.replica, o.export)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()

	port, err := m.serveReplicaThroughTunnel(ctx, nil)
	if err != nil {
		return err
	}

	uri, err := m.serveSource(ctx, o, port, "none") // both files are empty
	if err != nil {
		return err
	}

	source := &process{name: mirrorName, uri: uri, pid: m.sourcePID(), settle: m.settle}
	destination := m.processes[0]
	costs := func() (replayCosts, error) {
		qemu, qemuErr := source.cpu()
		nbdkit, nbdkitErr := destination.cpu()
		t := m.tunnel
		return replayCosts{qemu + t.compressor.used(), nbdkit + t.decompressor.used(), float64(t.bytes.Load())}, errors.Join(qemuErr, nbdkitErr)
	}

	return use(replicator{source, m.replica, []int{source.pid, destination.pid}, costs})
}
