package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/tests/harness"
)

// journalSeconds is the default of -seconds for the job "journal". With the warm-up, the load fits
// into one hour of the clock.
const journalSeconds = 3570

// measureJournal runs sysbench on PostgreSQL. Its case "size" compares the journal with the bytes
// on the link, and assembles one of the last seconds. Its case "search" compares the search for a
// deleted file with that assembly. Its case "space" compares the journal with keeping every point,
// for which it waits until the store is cold.
func measureJournal(ctx context.Context, o options) (string, error) {
	if !o.secondsGiven {
		o.seconds, o.secondsGiven = journalSeconds, true
	}

	o, err := withDatabaseDefaults(o)
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -cell %q journal`, %s\n\n", o.seconds, o.cells, machine())
	head(&b, "figure", "value")

	for _, c := range []struct {
		name    string
		measure func(context.Context, options) ([][]string, error)
	}{{"size", journalSize}, {"search", journalSearch}, {"space", journalSpace}} {
		if !strings.Contains(c.name, o.cells) {
			continue
		}
		rows, err := c.measure(ctx, o)
		if err != nil {
			return "", fmt.Errorf("%s: %w", c.name, err)
		}
		for _, r := range rows {
			row(&b, r)
		}
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// withProtectedPostgres calls use with two sites that protect a running PostgreSQL.
func withProtectedPostgres(ctx context.Context, o options, use func(databaseSites, runningDatabase) error) error {
	image := databaseImage{databaseEngines[0], sysbenchRows, databaseVolumeBytes}
	return withTempDir("", func(dir string) error {
		return withDatabaseSites(ctx, o, image, dir, func(s databaseSites) error {
			if err := s.protect(ctx); err != nil {
				return err
			}
			if err := s.weir(ctx, "wait", "v", "--timeout", "1h"); err != nil {
				return err
			}
			return image.attach(ctx, uriOf(s.gateway), func(db runningDatabase) error { return use(s, db) })
		})
	})
}

// runSysbench runs the load for some time, and waits until the node has its writes.
func runSysbench(ctx context.Context, s databaseSites, db runningDatabase, length time.Duration) (rate float64, err error) {
	rate, err = db.load(ctx, sysbenchRate, func(ctx context.Context) error { return sleep(ctx, length) })
	if err != nil {
		return 0, err
	}
	return rate, waitFor(ctx, s.gateway)()
}

// journalRun is a load between two snapshots.
type journalRun struct {
	journalCounters           // their increase
	rate            float64   // transactions a second
	lastSecond      time.Time // shortly before the end of the load
}

// deletedFile is on the database's volume until nine tenths of the load have passed. A search for it
// must therefore replay nearly all of the load.
const deletedFile = "/deleted"

// withJournalRun runs the load while the node keeps the given number of points beside its journal,
// and then calls use.
func withJournalRun(ctx context.Context, o options, points int, use func(databaseSites, journalRun) error) error {
	return withProtectedPostgres(ctx, o, func(s databaseSites, db runningDatabase) error {
		// A new hour would give the journal a further stored point.
		length := time.Duration(o.seconds) * time.Second
		if next := time.Now().Truncate(time.Hour).Add(time.Hour); time.Until(next) < length+2*databaseWarmUp {
			if err := sleep(ctx, time.Until(next)); err != nil {
				return err
			}
		}

		if err := s.keepPoints(ctx, points); err != nil {
			return err
		}
		if _, err := harness.Run(ctx, "sh", "-c", `echo content >"$0" && sync "$0"`, db.dir+deletedFile); err != nil {
			return err
		}
		if _, err := runSysbench(ctx, s, db, databaseWarmUp); err != nil {
			return err
		}

		before, err := s.markPoint(ctx, "first")
		if err != nil {
			return err
		}

		deletion := time.AfterFunc(length*9/10, func() { _ = os.Remove(db.dir + deletedFile) }) // the search reports a failure
		defer deletion.Stop()

		var r journalRun
		if r.rate, err = runSysbench(ctx, s, db, length); err != nil {
			return err
		}

		r.lastSecond = time.Now().Add(-3 * time.Second)
		after, err := s.markPoint(ctx, "last")
		if err != nil {
			return err
		}

		r.journalCounters = journalCounters{after.link - before.link, after.journal - before.journal}
		return use(s, r)
	})
}

// keepPoints sets a retention rule with the given number of points, and a journal of a day. Only
// the node accepts a rule that is shorter than the minimum retention.
func (s databaseSites) keepPoints(ctx context.Context, points int) error {
	_, err := harness.Run(ctx, s.node.Binary, "snapshot", "retention", "v", "--keep-last", fmt.Sprint(points),
		"--keep-journal", "24h", "--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes",
		"--data", s.node.Data)
	return err
}

func journalSize(ctx context.Context, o options) (rows [][]string, err error) {
	err = withJournalRun(ctx, o, 1, func(s databaseSites, r journalRun) error {
		took, err := s.timeAssembly(ctx, r.lastSecond)
		if err != nil {
			return err
		}

		rows = [][]string{
			{"transactions a second", fmt.Sprintf("%.0f", r.rate)},
			{"bytes on the link, MiB", fmt.Sprintf("%.1f", r.link/(1<<20))},
			{"journal ÷ the bytes on the link", fmt.Sprintf("%.2f", r.journal/r.link)},
			{"assembling one of the last seconds, s", fmt.Sprintf("%.1f", took)},
			{"that time ÷ the duration of the load", fmt.Sprintf("%.3f", took/float64(o.seconds))},
		}

		return nil
	})
	return rows, err
}

// timeAssembly returns the seconds that the assembly of a point takes.
func (s databaseSites) timeAssembly(ctx context.Context, at time.Time) (float64, error) {
	// Until retention has deleted the stored point of that second, naming it would assemble nothing.
	if err := s.awaitDeletion(ctx, at); err != nil {
		return 0, err
	}

	began := time.Now()
	err := s.weir(ctx, "snapshot", "name", "v@"+at.Format(time.RFC3339Nano), "assembled")
	return time.Since(began).Seconds(), err
}

// journalSearch assembles the end first, because a later point does not shorten a replay.
func journalSearch(ctx context.Context, o options) (rows [][]string, err error) {
	err = withJournalRun(ctx, o, 1, func(s databaseSites, r journalRun) error {
		var assembly float64
		assemblyWork, err := s.nodeTime(func() (err error) {
			assembly, err = s.timeAssembly(ctx, r.lastSecond)
			return err
		})
		if err != nil {
			return err
		}

		began := time.Now()
		searchWork, err := s.nodeTime(func() error {
			result, err := client.Do(ctx, s.gateway.Client, calls.FindFile, calls.FindFileIn{Group: "main", Path: deletedFile})
			if err == nil && result.Found == nil {
				return errors.New("the search has found no deletion")
			}
			return err
		})
		if err != nil {
			return err
		}

		search := time.Since(began).Seconds()
		rows = [][]string{
			{"finding a deletion, s", fmt.Sprintf("%.1f", search)},
			{"that time ÷ assembling one of the last seconds", fmt.Sprintf("%.2f", search/assembly)},
			{"the same ratio for the node's processor time", fmt.Sprintf("%.2f", searchWork.Seconds()/assemblyWork.Seconds())},
		}

		return nil
	})
	return rows, err
}

// awaitDeletion waits until retention has deleted the stored points of the five seconds before a
// time. It lists the points, because a selection by time would keep its point.
func (s databaseSites) awaitDeletion(ctx context.Context, before time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()

	isRecent := func(p api.Snapshot) bool { return !p.Time.After(before) && before.Sub(p.Time) < 5*time.Second }
	for {
		points, err := s.gateway.Client.Snapshots(ctx, "main")
		if err != nil || !slices.ContainsFunc(points, isRecent) {
			return err
		}
		if err := sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// journalSpace measures the cold store with every point, and then with only the two snapshots and
// the newest point.
func journalSpace(ctx context.Context, o options) (rows [][]string, err error) {
	const everyPoint = 1_000_000
	err = withJournalRun(ctx, o, everyPoint, func(s databaseSites, r journalRun) error {
		if err := sleep(ctx, replica.DefaultColdAfter); err != nil {
			return err
		}

		every, err := s.settledStore(ctx)
		if err != nil {
			return err
		}
		if err := s.keepPoints(ctx, 1); err != nil {
			return err
		}

		ends, err := s.settledStore(ctx)
		rows = [][]string{
			{"every point when cold, MiB", fmt.Sprintf("%.0f", every/(1<<20))},
			{"journal and stored points ÷ every point", fmt.Sprintf("%.2f", (r.journal+ends)/every)},
		}

		return err
	})
	return rows, err
}

// journalCounters are in bytes.
type journalCounters struct{ link, journal float64 }

// markPoint creates a snapshot, and reads the counters.
func (s databaseSites) markPoint(ctx context.Context, name string) (c journalCounters, err error) {
	if err := s.weir(ctx, "snapshot", "create", "v@"+name); err != nil {
		return c, err
	}
	gateway, err := take(ctx, s.gateway)
	if err != nil {
		return c, err
	}
	c.link = databaseCounters{gateway: gateway}.linkBytes()
	c.journal, err = directoryBytes(filepath.Join(s.node.Data, "provider", "replica", "journal"))
	return c, err
}

// settledStore returns the size of the store packs once it has not changed for a minute in which
// the node was idle. The size alone would not show that the node examines packs that it then keeps.
func (s databaseSites) settledStore(ctx context.Context) (float64, error) {
	const idleMax = 2 * time.Second
	lastSize := -1.0
	for {
		used, err := s.nodeTime(func() error { return sleep(ctx, time.Minute) })
		if err != nil {
			return 0, err
		}

		size, err := directoryBytes(filepath.Join(s.node.Data, "provider", "replica", "store"))
		if err != nil {
			return 0, err
		}

		fmt.Fprintf(os.Stderr, "the store has %.0f MiB, and the node worked for %v in the last minute\n", size/(1<<20), used)
		if size == lastSize && used < idleMax {
			return size, nil
		}

		lastSize = size
	}
}

// nodeTime returns the processor time that the node uses during a call of f.
func (s databaseSites) nodeTime(f func() error) (time.Duration, error) {
	before, _, err := processorTime(s.node.PID())
	if err != nil {
		return 0, err
	}
	if err := f(); err != nil {
		return 0, err
	}
	after, _, err := processorTime(s.node.PID())
	return after - before, err
}

// directoryBytes returns the size of the files below a directory, which may change meanwhile.
func directoryBytes(dir string) (total float64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && info.Mode().IsRegular() {
			total += float64(info.Size())
		}
		return err
	})
	return total, err
}
