package system

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideDroppedTable follows dropped-table.md with a PostgreSQL that has its WAL and a tablespace
// on volumes of their own. The live database must then survive a crash with all its rows.
//
//weir:full-only
func TestGuideDroppedTable(t *testing.T) {
	testenv.Need(t, "nbdfuse", "mkfs.ext4", "pgbench", "runuser", "unshare", "nsenter")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "db:128M", "--volume", "wal:96M", "--volume", "tables:32M"))

	live := map[string]*harness.Mount{}
	for _, volume := range []string{"db", "wal", "tables"} {
		live[volume] = attachExport(t, ctx, nbdURI(d, volume))
		if err := live[volume].Format(ctx); err != nil {
			t.Fatal(err)
		}
		run(t, ctx, "chown", "postgres", live[volume].Dir)
	}

	home := live["db"].Dir
	postgres := postgresShell(t, home)
	must := func(text string) string {
		t.Helper()
		out, _, err := postgres(text)
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return strings.TrimSpace(out)
	}
	sql := func(statement string) string { return must(`psql -At shop -c "` + statement + `"`) }
	pay := func() { sql("INSERT INTO payments SELECT generate_series(1, 100)") }

	t.Cleanup(func() { _, _, _ = postgres("pg_ctl stop -m immediate -D data") }) // it may have been stopped
	must(`initdb --no-sync data --waldir ` + live["wal"].Dir + `/pg; mkdir ` + live["tables"].Dir + `/pg
		printf "listen_addresses = ''\nunix_socket_directories = '$PWD'\nlog_statement = ddl\n" >>data/postgresql.conf
		sync -f . data/pg_wal/; pg_ctl start -D data -l server.log; createdb shop`)

	weir(t, ctx, d, "snapshot", "retention", "db", "--keep-last", "2", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	sql("CREATE TABLE orders AS SELECT n, md5(random()::text) AS item FROM generate_series(1, 1000) n")
	sql("CHECKPOINT")
	tableFile := "/data/" + sql("SELECT pg_relation_filepath('orders')")
	weir(t, ctx, d, "snapshot", "create", "db@hourly")
	earlier := finishSecond()

	// The tablespace is newer than the last checkpoint, so the replay of the WAL creates its link again.
	sql("CREATE TABLESPACE big LOCATION '" + live["tables"].Dir + "/pg'")
	sql("CREATE TABLE payments (n int) TABLESPACE big")
	pay()
	sql("INSERT INTO orders SELECT n, md5(random()::text) FROM generate_series(1001, 1500) n")
	const digest = "SELECT count(*), md5(string_agg(item, '' ORDER BY n)) FROM orders"
	want := sql(digest)
	must("sync -f " + live["tables"].Dir)
	weir(t, ctx, d, "wait", "db")
	before := finishSecond()

	sql("DROP TABLE orders")
	sql("CHECKPOINT")
	for range 2 { // the rule keeps two points
		pay()
		must("sync -f .")
		weir(t, ctx, d, "wait", "db")
	}

	awaitRetention(t, ctx, d, "db")
	wants(t, weir(t, ctx, d, "restore", "db", "--at", before.Format(time.DateTime), "--dry-run"), "assembled from the journal")

	page := guide.Follow(t, ctx, weirBinary, "dropped-table.md")
	page.On("gw", d.Data)
	page.In("db", postgres)
	page.Replace("/var/log/postgresql/postgresql.log", filepath.Join(home, "server.log"))
	page.Replace("2026-12-24 11:00:00", earlier.Format(time.DateTime))
	page.Replace("2026-12-24 11:40:06", before.Format(time.DateTime))
	page.Replace("/data/base/16384/16385", tableFile)
	page.Replace("/srv/db", home)
	page.Replace("/var/tmp/orders.sql", filepath.Join(sharedDirectory(t), "orders.sql"))

	page.Run("grep")
	wants(t, page.Run("snapshot diff"), tableFile)
	page.Run("snapshot find")
	page.Run("snapshot serve")

	var clones []*harness.Mount
	var mounts []string
	for volume, original := range live {
		clone := attachExport(t, ctx, nbdURI(d, volume+"@rescue"))
		clones = append(clones, clone)
		mounts = append(mounts, fmt.Sprintf("umount %[1]s; mount -t ext4 %[2]s %[1]s", original.Dir, clone.Device()))
	}

	enter, shutDown := spareHost(t, strings.Join(mounts, "\n"))
	page.In("rescue", postgresShell(t, home, enter...))
	page.Run("pg_ctl start")
	pay()
	page.Run("pg_dump")
	page.Run("psql --quiet")
	page.Run("count(*)")
	page.Run("pg_ctl stop")

	shutDown()
	for _, clone := range clones {
		if err := clone.Close(); err != nil {
			t.Fatal(err)
		}
	}
	page.Await("clone delete", 0)

	// Only a recovery from the WAL shows whether the second server has written to it.
	pay()
	must("pg_ctl stop -m immediate -D data; pg_ctl start -D data -l server.log")
	if got := sql(digest); got != want {
		t.Errorf("the table has %q, want %q", got, want)
	}
	if got := sql("SELECT count(*) FROM payments"); got != "500" {
		t.Errorf("after a crash, the live database has %s of its 500 payments", got)
	}
}

// finishSecond waits for the end of the present second, and returns its start.
func finishSecond() time.Time {
	second := time.Now().Truncate(time.Second)
	time.Sleep(time.Until(second.Add(time.Second)))
	return second
}

// sharedDirectory returns a temporary directory that every user can write to.
func sharedDirectory(t *testing.T) string {
	dir, err := os.MkdirTemp("", "shared")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // a remainder does no harm

	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

// spareHost runs a script in new namespaces for mounts, processes, IPC and the network. enter is the
// prefix of a command that runs in them. shutDown ends all their processes.
func spareHost(t *testing.T, script string) (enter []string, shutDown func()) {
	c := exec.Command("unshare", "--mount", "--pid", "--ipc", "--net", "--fork", "--mount-proc",
		"bash", "-e", "-c", script+"\necho ready; read -r || true")
	c.Stderr = os.Stderr
	input, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	shutDown = sync.OnceFunc(func() {
		input.Close()
		if err := c.Wait(); err != nil {
			t.Errorf("the spare host: %v", err)
		}
	})
	t.Cleanup(shutDown)

	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatalf("the spare host has not started: %v", err)
	}

	ns := fmt.Sprintf("/proc/%d/ns/", c.Process.Pid)
	return []string{"nsenter", "--mount=" + ns + "mnt", "--pid=" + ns + "pid_for_children", "--ipc=" + ns + "ipc", "--net=" + ns + "net"}, shutDown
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
// works during the test's clean-up too. enter is a prefix for the command line.
func postgresShell(t *testing.T, dir string, enter ...string) guide.Shell {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if len(programs) == 0 {
		testenv.Missing(t, "PostgreSQL's server is not installed")
	}
	path := programs[len(programs)-1] + ":" + os.Getenv("PATH")
	return func(text string) (string, int, error) {
		words := slices.Concat(enter, []string{"runuser", "-u", "postgres", "--", "env", "--chdir=" + dir, "PATH=" + path, "PGHOST=" + dir},
			[]string{"bash", "-e", "-o", "pipefail", "-c", text})
		c := exec.Command(words[0], words[1:]...)
		out, err := c.CombinedOutput()
		return string(out), c.ProcessState.ExitCode(), err
	}
}
