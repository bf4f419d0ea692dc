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

// recordedLoad holds a sequence of writes, and the volume before and after them.
type recordedLoad struct {
	before string // path of an image; "" if the volume is empty
	after  string // path of an image, which may lack the zeroes at the end of the volume
	writes []recordedWrite
}

// bytes returns the size of the writes' data.
func (l recordedLoad) bytes() (n float64) {
	for _, w := range l.writes {
		n += float64(len(w.data))
	}
	return n
}

// replayCosts are the counters of a replicating server, or their increase during a turn.
type replayCosts struct {
	source, destination time.Duration // processor time at each site
	link                float64       // bytes in both directions
}

// replayTurn is the result of one replay.
type replayTurn struct {
	figure // in bytes per second
	replayCosts
}

// measureReplay records PostgreSQL's writes once, and replays them as fast as possible, so that the
// database needs no processor time. Weir and QEMU's mirror through zstd take turns. Each turn has
// new servers with stable writes, and fails unless the copy at the other site equals the image on
// which the database ran. The job needs root.
func measureReplay(ctx context.Context, o options) (string, error) {
	o, err := withDatabaseDefaults(o)
	if err != nil {
		return "", err
	}

	o.export = databaseVolumeBytes
	o.writes = "stable"
	contenders := []contender{weirContender, compressingMirror}
	idle := []time.Duration{o.idle, time.Second} // the mirror postpones no work

	var b strings.Builder
	err = withRecordedDatabase(ctx, o, func(db recordedLoad) error {
		turns, err := takeTurns(o.rounds, len(contenders), func(i int) (t replayTurn, err error) {
			err = contenders[i].run(ctx, o, func(r replicator) (err error) {
				t, err = db.turn(ctx, idle[i], r)
				return err
			})
			if err != nil {
				return t, err
			}

			fmt.Printf("%s: %.1f MB/s, %.1f MB on the link, processor time %v at the source and %v at the other site\n",
				contenders[i].name, t.rate/1e6, t.link/1e6, t.source, t.destination)
			return t, nil
		})
		if err != nil {
			return err
		}

		fmt.Fprintf(&b, "`go run ./tests/bench -idle %s -rounds %d replay`, %.0f MB of writes, %s\n\n",
			o.idle, o.rounds, db.bytes()/1e6, machine())
		head(&b, "measure", contenders[0].name, contenders[1].name, "÷ the mirror")
		db.addRows(&b, turns[0], turns[1])
		return nil
	})

	fmt.Print(b.String())
	return b.String(), err
}

func (l recordedLoad) addRows(b *strings.Builder, weir, mirror []replayTurn) {
	line := func(name, format string, get func(replayTurn) float64) {
		row(b, []string{name, spread(format, each(weir, get)), spread(format, each(mirror, get)), ratio(weir, mirror, get)})
	}
	cores := func(used time.Duration) float64 { return used.Seconds() / (l.bytes() / 10e6) }

	line("highest steady rate, MB/s", "%.1f", func(t replayTurn) float64 { return t.rate / 1e6 })
	line("rate during the load, MB/s", "%.1f", func(t replayTurn) float64 { return t.hostRate / 1e6 })
	line("link, MB", "%.1f", func(t replayTurn) float64 { return t.link / 1e6 })
	line("cores for 10 MB/s at the source", "%.2f", func(t replayTurn) float64 { return cores(t.source) })
	line("cores for 10 MB/s at the other site", "%.2f", func(t replayTurn) float64 { return cores(t.destination) })
}

// recordedImage is the database whose writes are recorded.
var recordedImage = databaseImage{databaseEngines[0], sysbenchRows, databaseVolumeBytes}

// withRecordedDatabase runs PostgreSQL on nbdkit, and calls use with its writes.
func withRecordedDatabase(ctx context.Context, o options, use func(recordedLoad) error) error {
	return withTempDir("", func(dir string) (err error) {
		db := recordedLoad{before: filepath.Join(dir, "before.raw"), after: filepath.Join(dir, "after.raw")}
		for _, path := range []string{db.before, db.after} {
			if err := recordedImage.copyTo(ctx, o, path); err != nil {
				return err
			}
		}

		stream, err := recordDatabase(ctx, recordedImage, db.after)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, unix.Munmap(stream)) }()

		db.writes, err = parseRecording(stream)
		if err != nil {
			return err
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
		stream, err = mapFile(requests)
		return err
	})
	return stream, err
}

// mapFile returns the content of f, in memory that the caller must unmap.
func mapFile(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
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
// the costs until r has been idle for the given period.
func (l recordedLoad) turn(ctx context.Context, idle time.Duration, r replicator) (t replayTurn, err error) {
	costsWhenIdle := func() (replayCosts, error) {
		if err := awaitIdle(ctx, idle, r.pids...); err != nil {
			return replayCosts{}, err
		}
		return r.costs()
	}

	if err := l.prepare(ctx, r); err != nil {
		return t, err
	}

	before, err := costsWhenIdle()
	if err != nil {
		return t, err
	}

	t.figure, err = r.turn(ctx, func() (float64, time.Duration, error) {
		took, err := l.replayTo(ctx, r.uri)
		return l.bytes(), took, err
	})
	if err != nil {
		return t, err
	}

	after, err := costsWhenIdle()
	if err != nil {
		return t, err
	}

	t.replayCosts = replayCosts{after.source - before.source, after.destination - before.destination, after.link - before.link}
	return t, l.compare(ctx, r)
}

// prepare gives both sites of r the content that precedes the writes.
func (l recordedLoad) prepare(ctx context.Context, r replicator) error {
	if l.before != "" && !r.filled {
		_, err := harness.Run(ctx, "nbdcopy", "--connections=1", "--destination-is-zero", "--flush", l.before, r.uri)
		if err != nil {
			return err
		}
	}
	return r.settle(ctx)
}

// compare returns an error unless the copy at the other site has the result of the writes.
func (l recordedLoad) compare(ctx context.Context, r replicator) error {
	_, err := harness.Run(ctx, "qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", l.after, r.replica)
	return err
}

func (l recordedLoad) replayTo(ctx context.Context, uri string) (time.Duration, error) {
	place, err := client.ParseURI(uri)
	if err != nil {
		return 0, err
	}

	host, err := client.Open(ctx, place)
	if err != nil {
		return 0, err
	}

	began := time.Now()
	err = replay(ctx, host, l.writes)
	took := time.Since(began)
	return took, errors.Join(err, host.Close())
}
