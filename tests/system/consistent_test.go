package system

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// asPostgres runs a script as the postgres user, with the PostgreSQL programs in PATH.
func asPostgres(t *testing.T, ctx context.Context, script string) string {
	t.Helper()
	return strings.TrimSpace(run(t, ctx, "setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "sh", "-c",
		`cd /; export HOME=/tmp PATH="$(ls -d /usr/lib/postgresql/*/bin | tail -1):$PATH"; `+script))
}

// sample installs one of the package's example scripts as the given hooks, with settings.
func sample(t *testing.T, d *harness.Daemon, name, settings string, hooks ...string) {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range hooks {
		hook(t, d, h, settings+" exec "+filepath.Join(root, "appliance", "package", "examples", name))
	}
}

// TestConsistentPoint uses the example hooks to quiesce a file system and a loaded PostgreSQL for a
// snapshot. The snapshot must be a clean file system with all earlier transactions, and the source
// must resume. A failing hook creates no snapshot and leaves nothing frozen.
//
//weir:full-only
func TestConsistentPoint(t *testing.T) {
	testenv.Need(t, "nbdfuse", "mkfs.ext4", "e2fsck", "pgbench", "losetup", "fsfreeze", "setpriv")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 6*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:256M"))
	m, err := harness.Attach(ctx, nbdURI(d, "v"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}()

	if err := m.Format(ctx); err != nil {
		t.Fatal(err)
	}

	declined(t, ctx, d, 5, "snapshot", "create", "v@none", "--consistent") // there is no hook
	socket, err := os.MkdirTemp("/tmp", "weir-pg-")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(socket) }()

	data := filepath.Join(m.Dir, "data")
	run(t, ctx, "install", "-d", "-o", "postgres", data)
	run(t, ctx, "chown", "postgres:", socket)
	asPostgres(t, ctx, "initdb -D "+data+" -A trust -E UTF8 --locale C >/dev/null")
	server := "pg_ctl -w -l " + socket + "/log -o '-c listen_addresses= -k " + socket + "' -D "
	asPostgres(t, ctx, server+data+" start >/dev/null && pgbench -qih "+socket+" -s 1 postgres 2>/dev/null")
	defer asPostgres(t, ctx, "pg_ctl -w -m fast -D "+data+" stop")

	load := exec.CommandContext(ctx, "setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "pgbench", "-nh", socket, "-c", "2", "-T", "300", "postgres")
	if err := load.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = load.Process.Kill()
		_ = load.Wait()
	}()

	done := func() int {
		n, err := strconv.Atoi(asPostgres(t, ctx, "psql -AtXh "+socket+" postgres -c 'select count(*) from pgbench_history'"))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	awaitProgress := func() int {
		t.Helper()
		before := done()
		testenv.Eventually(t, "the database commits more transactions", func() error {
			if n := done(); n <= before {
				return context.DeadlineExceeded
			}
			return nil
		})
		return before
	}

	settings := "export RUN='sh -c' MOUNTS=" + m.Dir + " PSQL='setpriv --reuid=postgres --regid=postgres --init-groups psql -h " + socket + " postgres';"
	sample(t, d, "freeze-fsfreeze", settings+" MOUNTS=\"$MOUNTS "+socket+"/none\";", "freeze", "thaw")
	declined(t, ctx, d, 1, "snapshot", "create", "v@half", "--consistent") // the second mount cannot be frozen
	awaitProgress()

	for _, name := range []string{"freeze-fsfreeze", "freeze-postgresql"} {
		sample(t, d, name, settings, "freeze", "thaw")
		before := awaitProgress()
		weir(t, ctx, d, "snapshot", "create", "v@"+name, "--consistent")
		awaitProgress()
		copied := filepath.Join(t.TempDir(), "copy.img")
		weir(t, ctx, d, "snapshot", "export", "v@"+name, copied)

		if out := run(t, ctx, "dumpe2fs", "-h", copied); strings.Contains(out, "needs_recovery") {
			t.Errorf("%s: the journal of the point has to be replayed", name)
		}

		run(t, ctx, "e2fsck", "-fn", copied)
		if after := databaseOn(t, ctx, copied); after < before {
			t.Errorf("%s: the point has %d transactions, %d were committed before", name, after, before)
		}
	}
}

// databaseOn starts the database on an image, checks its sums, and returns its number of
// transactions.
func databaseOn(t *testing.T, ctx context.Context, image string) int {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "weir-pg-")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()

	run(t, ctx, "chmod", "755", dir)
	mnt, socket := filepath.Join(dir, "mnt"), filepath.Join(dir, "s")
	run(t, ctx, "install", "-d", mnt)
	run(t, ctx, "install", "-d", "-o", "postgres", socket)
	run(t, ctx, "mount", "-o", "loop", image, mnt)
	defer run(t, ctx, "umount", mnt)

	data := filepath.Join(mnt, "data")
	run(t, ctx, "rm", "-f", filepath.Join(data, "postmaster.pid"))
	asPostgres(t, ctx, "pg_ctl -w -l "+socket+"/log -o '-c listen_addresses= -k "+socket+"' -D "+data+" start >/dev/null")
	defer asPostgres(t, ctx, "pg_ctl -w -m fast -D "+data+" stop")

	out := asPostgres(t, ctx, "psql -AtXh "+socket+` postgres -F ' ' -c 'select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts)
		and sum(delta) = (select sum(tbalance) from pgbench_tellers) and sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history'`)
	n, sums, _ := strings.Cut(out, " ")
	count, err := strconv.Atoi(n)
	if err != nil || sums != "t" {
		t.Errorf("the database on %s says %q", image, out)
	}
	return count
}
