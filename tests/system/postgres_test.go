package system

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/postgres_root.sh
var postgresRoot string

//go:embed testdata/postgres_source.sh
var postgresSource string

//go:embed testdata/postgres_destination.sh
var postgresDestination string

// postgresImage makes the disk of a small system with PostgreSQL.
func postgresImage(t *testing.T, ctx context.Context) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "weir-pg-") // a path that PostgreSQL's user may enter, and short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	script, image := filepath.Join(dir, "root.sh"), filepath.Join(t.TempDir(), "pg.img")
	if err := os.WriteFile(script, []byte(postgresRoot), 0o755); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "bash", script, image, "384M", dir)
	testenv.Progress(t, "the image with PostgreSQL exists")
	return image
}

// TestPostgresMoves imports a PostgreSQL server as an image, runs it under load over iSCSI, and
// cuts it over. On the promoted disk, the database must have every acknowledged transaction,
// consistent sums, and no errors in its own check of tables and indexes.
//
//weir:heavy
func TestPostgresMoves(t *testing.T) {
	ctx := testContext(t, 15*time.Minute)
	image := postgresGuest(t, ctx)
	stage := stopwatch(t)
	disk := filepath.Join(t.TempDir(), "disk.img")
	d := start(t, ctx, upSpec(t, "--epoch", "200ms"))
	weir(t, ctx, d, "volume", "import", "v", postgresImage(t, ctx))
	weir(t, ctx, d, "disk", "add", "v", "raw", disk)
	stage("a system with PostgreSQL is made and imported")
	told := postgresUnderLoad(t, ctx, image, d)
	stage("the source is under load")
	weir(t, ctx, d, "wait", "v")
	weir(t, ctx, d, "migrate", "start")

	var m api.Migration
	if err := json.Unmarshal([]byte(weir(t, ctx, d, "migrate", "cutover", "--json")), &m); err != nil {
		t.Fatal(err)
	}
	if len(m.Hosts) != 1 {
		t.Errorf("the result does not name the attached guest: %+v", m.Hosts)
	}

	stage("cut over")
	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: postgresDestination,
		Args:   []string{"-drive", "file=" + disk + ",if=virtio,format=raw,cache=none"},
	})

	stage("the destination has booted, recovered and checked its database")
	if err != nil {
		t.Fatal(err)
	}

	acked := told.rows.Load()
	rows, moved := postgresSays(t, out)
	if rows < acked {
		t.Errorf("it holds %d transactions, %d were told", rows, acked)
	}

	t.Logf("%d transactions told, %d there, %d of pgbench; downtime of the cutover %.2f s", acked, rows, moved, m.Downtime)
}

// TestPostgresReturns cuts a database server over, runs it from the promoted disk at another
// gateway, and fails back under load. The database must have all transactions from both sites.
//
//weir:heavy
func TestPostgresReturns(t *testing.T) {
	ctx := testContext(t, 15*time.Minute)
	image := postgresGuest(t, ctx)
	stage := stopwatch(t)
	s := startSite(t, ctx)
	disk := filepath.Join(s.dir, "disk.img")
	first := s.gateway
	weir(t, ctx, first, "volume", "import", "v", postgresImage(t, ctx))
	weir(t, ctx, first, "disk", "add", "v", "raw", disk, "--node", "p1")
	here := postgresUnderLoad(t, ctx, image, first)
	weir(t, ctx, first, "migrate", "start", "--wait")
	weir(t, ctx, first, "migrate", "cutover")
	stage("a server was moved under load")
	second := s.startGateway(t, ctx, "gw2")
	s.grant(t, ctx, "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main", "--disk", "v="+disk)
	there := postgresUnderLoad(t, ctx, image, second)
	stage("it works at the other gateway")

	testenv.Until(t, "the first guest has stopped", func() bool {
		return strings.Contains(weir(t, ctx, first, "session", "list"), "no host is attached")
	})

	weir(t, ctx, first, "session", "forget", "v") // it did not log out
	startDirectFailback(t, ctx, first)
	last, downtime := handBack(t, ctx, second, first)
	stage("it is back")
	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: postgresDestination,
		Args:   []string{"-drive", "file=nbd://" + first.Addresses.NBD + "/v,if=virtio,format=raw"},
	})
	if err != nil {
		t.Fatal(err)
	}

	stage("the database was recovered and checked")
	told := here.rows.Load() + there.rows.Load()
	rows, moved := postgresSays(t, out)
	if rows < told {
		t.Errorf("it holds %d transactions, %d were told", rows, told)
	}

	t.Logf("%d transactions told here and %d there, %d are there, %d of pgbench; %d KiB were fetched; %s from the beginning of the handover",
		here.rows.Load(), there.rows.Load(), rows, moved, last.Fetched>>10, downtime)
}

// postgresGuest returns the guest image in which the PostgreSQL system runs.
func postgresGuest(t *testing.T, ctx context.Context) *guest.Image {
	t.Helper()
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "mkfs.ext4", "pgbench", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	return imageOf(t, ctx, guest.Default)
}

// postgresUnderLoad runs the system on a gateway's volume v over iSCSI, and returns once it has
// reported a hundred transactions. The guest stops with the test, or when it loses the volume.
func postgresUnderLoad(t *testing.T, ctx context.Context, image *guest.Image, d *harness.Daemon) *rowsTold {
	t.Helper()
	told := listenRows(t)
	_, iscsi, _ := net.SplitHostPort(d.Addresses.ISCSI)
	running, end := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		script := fmt.Sprintf("ISCSI=%s TELL=%s\n%s", iscsi, told.port, postgresSource)
		_, err := image.Run(running, guest.Config{Output: &progressLog{t: t, source: "guest"}, Script: script})
		ended <- err
		close(ended)
	}()

	t.Cleanup(func() {
		end()
		for range ended {
		}
	})

	awaitRows(t, ctx, told, ended, 100)
	return told
}

// awaitRows waits until n transactions were reported. It fails if the source stops earlier.
func awaitRows(t *testing.T, ctx context.Context, told *rowsTold, ended <-chan error, n int64) {
	t.Helper()
	seen := told.rows.Load()
	waits(t, ctx, "the transactions are committed", func() error {
		got := told.rows.Load()
		if got/10 > seen/10 {
			testenv.Progress(t, "%d transactions are committed", got)
		}

		if seen = got; got < n {
			select {
			case err := <-ended:
				t.Fatalf("the source has ended: %v", err)
			default:
			}
			return fmt.Errorf("%d transactions of %d", got, n)
		}

		return nil
	})
}

// postgresSays parses the destination's output, and returns its numbers of table rows and pgbench
// transactions.
func postgresSays(t *testing.T, out string) (rows, moved int64) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(out), "\n")
	field := strings.Fields(lines[0])
	if len(lines) != 2 || len(field) != 4 || field[2] != "t" || lines[1] != "checked" {
		t.Fatalf("the database at the destination says %q", out)
	}

	rows, err1 := strconv.ParseInt(field[0], 10, 64)
	moved, err2 := strconv.ParseInt(field[3], 10, 64)
	if err1 != nil || err2 != nil || moved == 0 {
		t.Fatalf("the database at the destination says %q", out)
	}
	return rows, moved
}
