package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// walSegmentBytes is the default size of PostgreSQL's WAL files.
const walSegmentBytes = 16 << 20

// walStream is the WAL that a standby server of PostgreSQL would receive by streaming replication.
type walStream struct {
	primary postgres
	dir     string // where pg_receivewal stores it
}

// withWALStream runs pg_receivewal during use, which gets nil unless the database is PostgreSQL.
// The stream is stored in memory, so that it adds no writes to the volume or to its disk.
func withWALStream(ctx context.Context, engine databaseEngine, db runningDatabase, use func(context.Context, *walStream) error) error {
	if !engine.streamsWAL {
		return use(ctx, nil)
	}

	primary, err := db.postgres()
	if err != nil {
		return err
	}

	return withTempDir("/dev/shm", func(dir string) error {
		if err := runAll(ctx, [][]string{{"chown", "postgres", dir}}); err != nil {
			return err
		}
		receiver := primary.command("pg_receivewal", "--directory="+dir, "--no-loop", "--no-sync", "--status-interval=1")
		_, err := during(ctx, receiver, syscall.SIGINT, func(ctx context.Context) error { return use(ctx, &walStream{primary, dir}) })
		return err
	})
}

// position returns the offset in the WAL up to which the database has flushed it.
func (s *walStream) position(ctx context.Context) (int64, error) {
	return s.queryNumber(ctx, "select pg_current_wal_flush_lsn() - '0/0'")
}

// await returns when the receiver has the WAL before the offset end.
func (s *walStream) await(ctx context.Context, end int64) error {
	for {
		received, err := s.queryNumber(ctx, "select coalesce(max(write_lsn - '0/0'), 0) from pg_stat_replication")
		if err != nil || received >= end {
			return err
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

func (s *walStream) queryNumber(ctx context.Context, statement string) (int64, error) {
	out, err := s.primary.query(ctx, statement)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(out), 10, 64)
}

// copyTo writes the received WAL between two offsets.
func (s *walStream) copyTo(w io.Writer, from, to int64) error {
	for from < to {
		f, err := s.openSegment(from / walSegmentBytes)
		if err != nil {
			return err
		}
		off := from % walSegmentBytes
		n := min(to-from, walSegmentBytes-off)
		_, err = io.CopyN(w, io.NewSectionReader(f, off, n), n)
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("%s: %w", f.Name(), err)
		}
		from += n
	}

	return nil
}

// openSegment opens a file of the first timeline. The receiver may rename it meanwhile, so the
// earlier name is tried first.
func (s *walStream) openSegment(number int64) (*os.File, error) {
	const perName = 1 << 32 / walSegmentBytes
	path := filepath.Join(s.dir, fmt.Sprintf("%08X%08X%08X", 1, number/perName, number%perName))
	f, err := os.Open(path + ".partial")
	if errors.Is(err, fs.ErrNotExist) {
		return os.Open(path)
	}
	return f, err
}
