package system

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideDroppedTable follows dropped-table.md with PostgreSQL on a mounted volume.
//
//weir:full-only
func TestGuideDroppedTable(t *testing.T) {
	testenv.Need(t, "nbdfuse", "mkfs.ext4", "pgbench", "runuser")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "db:256M"))
	live := attachExport(t, ctx, nbdURI(d, "db"))
	if err := live.Format(ctx); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "chown", "postgres", live.Dir)

	postgres := postgresShell(t, live.Dir)
	must := func(text string) string {
		t.Helper()
		out, _, err := postgres(text)
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return out
	}

	stopWithTest := func(dir string) {
		t.Cleanup(func() { _, _, _ = postgres("pg_ctl stop -m immediate -D " + dir + "/data") }) // it may have been stopped
	}

	stopWithTest(live.Dir)
	must(`initdb --no-sync data
		printf "listen_addresses = ''\nunix_socket_directories = '$PWD'\nlog_statement = ddl\n" >>data/postgresql.conf
		sync -f .; pg_ctl start -D data -l server.log; createdb shop`)

	sql := func(statement string) string { return must(`psql -At shop -c "` + statement + `"`) }
	weir(t, ctx, d, "snapshot", "retention", "db", "--keep-last", "2", "--keep-journal", "1h")
	sql("CREATE TABLE orders AS SELECT n, md5(random()::text) AS item FROM generate_series(1, 1000) n")
	weir(t, ctx, d, "snapshot", "create", "db@hourly")
	sql("INSERT INTO orders SELECT n, md5(random()::text) FROM generate_series(1001, 1500) n")
	const digest = "SELECT count(*), md5(string_agg(item, '' ORDER BY n)) FROM orders"
	want := sql(digest)
	weir(t, ctx, d, "wait", "db")
	before := time.Now().Truncate(time.Second)
	time.Sleep(time.Until(before.Add(time.Second)))
	sql("DROP TABLE orders")
	sql("CREATE TABLE later (n int)")

	for range 2 { // the rule keeps two points
		sql("INSERT INTO later VALUES (1)")
		weir(t, ctx, d, "wait", "db")
	}

	awaitRetention(t, ctx, d, "db")
	wants(t, weir(t, ctx, d, "restore", "db", "--at", before.Format(time.DateTime), "--dry-run"), "assembled from the journal")

	page := guide.Follow(t, ctx, weirBinary, "dropped-table.md")
	page.On("gw", d.Data)
	page.In("db", postgres)
	page.Replace("/var/log/postgresql/postgresql.log", filepath.Join(live.Dir, "server.log"))
	page.Replace("2026-12-24 11:40:06", before.Format(time.DateTime))
	page.Run("grep")
	page.Run("snapshot serve")
	rescue := attachExport(t, ctx, nbdURI(d, "db@rescue"))
	run(t, ctx, "mount", "-t", "ext4", rescue.Device(), rescue.Dir)
	stopWithTest(rescue.Dir)

	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(rescue.Dir, "data", "rescue.log")); err == nil && t.Failed() {
			t.Logf("the log of the second server:\n%s", log)
		}
	})

	page.Replace("/mnt/rescue", rescue.Dir)
	page.Run("rm")
	page.Run("pg_ctl start")
	page.Run("pg_dump")
	page.Run("count(*)")

	if got := sql(digest); got != want {
		t.Errorf("the table has %q, want %q", got, want)
	}

	sql("SELECT FROM later")
	page.Run("pg_ctl stop")
	if err := rescue.Close(); err != nil {
		t.Fatal(err)
	}

	page.Await("clone delete", 0)
}

// attachExport exposes an NBD export as a block device until the test ends.
func attachExport(t *testing.T, ctx context.Context, uri string) *harness.Mount {
	t.Helper()
	m, err := harness.Attach(ctx, uri)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// postgresShell runs commands as the user postgres in dir, which also has the servers' sockets. It
// works during the test's clean-up too.
func postgresShell(t *testing.T, dir string) guide.Shell {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if len(programs) == 0 {
		testenv.Missing(t, "PostgreSQL's server is not installed")
	}
	path := programs[len(programs)-1] + ":" + os.Getenv("PATH")
	return func(text string) (string, int, error) {
		c := exec.Command("runuser", "-u", "postgres", "--", "env", "PATH="+path, "PGHOST="+dir, "bash", "-e", "-o", "pipefail", "-c", text)
		c.Dir = dir
		out, err := c.CombinedOutput()
		return string(out), c.ProcessState.ExitCode(), err
	}
}
