package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

const (
	migrationKbit        = 20_000
	migrationVolumeBytes = 4 << 30
)

// migrationJob moves a database over a slow link while sysbench runs. The clock starts with the
// first copy. As soon as the tool reports that the destination has caught up, or after -seconds,
// the database is shut down and the rest is sent. That is the downtime.
func migrationJob() databaseJob {
	job := databaseJob{
		name: "migration",
		method: func(o options) string {
			return fmt.Sprintf("`go run ./tests/bench -seconds %d -rounds %d migration`", o.seconds, o.rounds)
		},
		columns: []string{"database", "Weir in all, s", "mirror in all, s", "Weir ÷ mirror",
			"Weir's downtime, s", "mirror's downtime, s", "Weir's link, MiB", "mirror's link, MiB",
			"transactions a second with Weir", "with the mirror", "forced cutovers of Weir", "of the mirror"},
	}

	for _, engine := range databaseEngines {
		m := databaseMigration{databaseImage{engine, sysbenchRows, migrationVolumeBytes}}
		job.rows = append(job.rows, databaseRow{name: engine.name, measure: m.compare})
	}

	return job
}

type databaseMigration struct{ image databaseImage }

// compare lets Weir and QEMU's mirror through zstd take turns, and returns the figures of the row.
func (m databaseMigration) compare(ctx context.Context, o options) ([]string, error) {
	tools := []func(context.Context, options, string) (migrationResult, error){m.withWeir, m.withMirror}
	turns, err := takeTurns(o.rounds, len(tools), func(i int) (r migrationResult, err error) {
		err = withTempDir("", func(dir string) (err error) {
			r, err = tools[i](ctx, o, dir)
			return err
		})
		return r, err
	})
	if err != nil {
		return nil, err
	}

	both := func(format string, get func(migrationResult) float64) []string {
		return []string{spread(format, each(turns[0], get)), spread(format, each(turns[1], get))}
	}

	total := func(r migrationResult) float64 { return r.done.Seconds() }
	figures := slices.Concat(
		both("%.0f", total),
		[]string{ratio(turns[0], turns[1], total)},
		both("%.1f", func(r migrationResult) float64 { return (r.done - r.shutdown).Seconds() }),
		both("%.0f", func(r migrationResult) float64 { return float64(r.linkBytes) / (1 << 20) }),
		both("%.0f", func(r migrationResult) float64 { return r.rate }))

	for _, rounds := range turns {
		forced := slices.DeleteFunc(slices.Clone(rounds), func(r migrationResult) bool { return !r.forced })
		figures = append(figures, fmt.Sprint(len(forced)))
	}

	return figures, nil
}

// migrationTool has the steps that differ between Weir and its peer.
type migrationTool struct {
	start                        func(context.Context) (uri string, err error)
	awaitReady, cutOver, compare func(context.Context) error
}

func (m databaseMigration) withWeir(ctx context.Context, o options, dir string) (r migrationResult, err error) {
	err = withDatabaseSites(ctx, o, m.image, dir, func(s databaseSites) error {
		r, err = m.measure(ctx, o, migrationTool{
			start:      func(ctx context.Context) (string, error) { return uriOf(s.gateway), s.protect(ctx) },
			awaitReady: func(ctx context.Context) error { return s.weir(ctx, "migrate", "start", "--wait") },
			cutOver: func(ctx context.Context) error {
				if err := s.weir(ctx, "wait", "v", "--timeout", "1h"); err != nil {
					return err
				}
				return s.weir(ctx, "migrate", "cutover")
			},
			compare: s.compare,
		})
		return err
	})
	return r, err
}

func (m databaseMigration) withMirror(ctx context.Context, o options, dir string) (r migrationResult, err error) {
	mirror := &qemuMirror{source: filepath.Join(dir, "source.raw"), replica: filepath.Join(dir, "replica.raw")}
	if err := errors.Join(m.image.copyTo(ctx, o, mirror.source), createSparse(mirror.replica, m.image.size)); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, mirror.stop()) }()

	addr, err := mirror.serveReplicaThroughTunnel(ctx, o.network)
	if err != nil {
		return r, err
	}

	return m.measure(ctx, o, migrationTool{
		start: func(ctx context.Context) (string, error) { return mirror.serveSource(ctx, o, addr, "full") },
		awaitReady: func(ctx context.Context) error {
			return mirror.await(ctx, func(job mirrorJob) bool { return job.Ready })
		},
		cutOver: mirror.settle,
		compare: mirror.compare,
	})
}

func (m databaseMigration) measure(ctx context.Context, o options, tool migrationTool) (r migrationResult, err error) {
	before := bytesOnPort()
	err = withSlowLink(ctx, o, migrationKbit, func(ctx context.Context) (err error) {
		r, err = m.migrate(ctx, tool, time.Duration(o.seconds)*time.Second)
		return err
	})
	if err != nil {
		return r, err
	}

	r.linkBytes = bytesOnPort() - before
	return r, tool.compare(ctx)
}

type migrationResult struct {
	rate           float64       // transactions a second
	shutdown, done time.Duration // since the start
	forced         bool          // the tool was not ready at the shutdown
	linkBytes      int64
}

func (m databaseMigration) migrate(ctx context.Context, tool migrationTool, limit time.Duration) (t migrationResult, err error) {
	began := time.Now()
	uri, err := tool.start(ctx)
	if err != nil {
		return t, err
	}

	awaitReady := func(ctx context.Context) error {
		ctx, cancel := context.WithDeadline(ctx, began.Add(limit))
		defer cancel()
		err := tool.awaitReady(ctx)
		t.shutdown = time.Since(began)
		t.forced = t.shutdown >= limit
		if t.forced {
			return nil
		}
		return err
	}

	err = m.image.attach(ctx, uri, func(db runningDatabase) (err error) {
		t.rate, err = db.load(ctx, sysbenchRate, awaitReady)
		return err
	})
	if err != nil {
		return t, err
	}

	err = tool.cutOver(ctx)
	t.done = time.Since(began)
	return t, err
}
