package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// withHardCase runs the server of a hard case in a plain directory, with a small table.
func withHardCase(t *testing.T, name string, use func(databaseEngine, runningDatabase) error) {
	t.Helper()
	testenv.NeedRoot(t, "run a database as its own user")
	testenv.Need(t, "sysbench", "mariadbd")
	cases := hardCases()
	image := cases[slices.IndexFunc(cases, func(c databaseCase) bool { return c.name == name })].image
	image.rows = 1000

	err := withTempDir("", func(dir string) error {
		if err := os.Chmod(dir, 0o755); err != nil {
			return err
		}
		return image.serve(t.Context(), dir, true, func(db runningDatabase) error {
			if _, err := harness.Run(t.Context(), db.sysbench("prepare")...); err != nil {
				return err
			}
			return use(image.engine, db)
		})
	})
	if err != nil {
		t.Fatal(err)
	}
}

//weir:full-only
func TestMariaDBCompressesItsPages(t *testing.T) {
	withHardCase(t, "MariaDB with compressed pages", func(_ databaseEngine, db runningDatabase) error {
		out, err := harness.Run(t.Context(), "mariadb", "--no-defaults", "--socket="+filepath.Join(db.sockets, "socket"), "-Ne",
			"show create table test.sbtest1")
		if !strings.Contains(out, "PAGE_COMPRESSED") {
			t.Errorf("the table is not compressed: %s", out)
		}
		return err
	})
}

// The received WAL equals the primary's own file, and is compressed as the case says.
//
//weir:full-only
func TestStreamedWAL(t *testing.T) {
	withHardCase(t, "PostgreSQL with a compressed WAL", func(engine databaseEngine, db runningDatabase) error {
		return withWALStream(t.Context(), engine, db, func(ctx context.Context, wal *walStream) error {
			if err := wal.await(ctx, 1); err != nil {
				return err
			}

			from, err := wal.position(ctx)
			if err != nil {
				return err
			}
			if _, err := harness.Run(ctx, db.sysbench("--time=0", "--events=100", "run")...); err != nil {
				return err
			}

			to, err := wal.position(ctx)
			if err != nil {
				return err
			}
			if err := wal.await(ctx, to); err != nil {
				return err
			}

			var got, want bytes.Buffer
			own := walStream{dir: filepath.Join(db.dir, "data", "pg_wal")}
			if err := errors.Join(wal.copyTo(&got, from, to), own.copyTo(&want, from, to)); err != nil {
				return err
			}
			if got.Len() == 0 || !bytes.Equal(got.Bytes(), want.Bytes()) {
				t.Errorf("the %d received bytes differ from the primary's", got.Len())
			}

			plain, long, err := compressedSizes(ctx, func(w io.Writer) error { return wal.copyTo(w, from, to) })
			if err != nil {
				return err
			}
			if min(plain, long) == 0 || max(plain, long) >= float64(got.Len()) {
				t.Errorf("zstd turns %d bytes into %v and %v", got.Len(), plain, long)
			}

			setting, err := wal.primary.query(ctx, "show wal_compression")
			if strings.TrimSpace(setting) != "lz4" {
				t.Errorf("wal_compression is %q", setting)
			}
			return err
		})
	})
}
