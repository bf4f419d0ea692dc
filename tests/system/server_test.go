package system

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/server.sh
var serverScript string

// destinationScript runs only the programs on the promoted disk.
const destinationScript = `
mount -t ext4 /dev/vda /mnt
mount -t proc proc /mnt/proc
exec chroot /mnt /usr/bin/sqlite3 /db 'pragma integrity_check; select count(*) || " " || max(n) from t'
`

// TestServerMoves cuts over a running guest that has its own system and a loaded database on a
// volume. The guest that runs from the promoted disk must find the database intact, with every
// acknowledged transaction.
//
//weir:full-only
func TestServerMoves(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "nbd-client", "mkfs.ext4", "sqlite3", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 8*time.Minute)

	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	image, err := guest.Prepare(ctx, filepath.Join(root, "build", "guest"))
	if err != nil {
		t.Fatal(err)
	}

	disk := filepath.Join(t.TempDir(), "disk.img")
	d := start(t, ctx, upSpec(t, "--volume", "v:256M", "--disk", "v:raw:"+disk, "--epoch", "200ms"))
	told := listenRows(t)
	_, nbd, _ := net.SplitHostPort(d.Addresses.NBD)
	running, end := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		_, err := image.Run(running, guest.Config{Script: fmt.Sprintf("NBD=%s TELL=%s\n%s", nbd, told.port, serverScript)})
		ended <- err
	}()

	testenv.Eventually(t, "the database takes transactions", func() error {
		select {
		case err := <-ended:
			t.Fatalf("the source has ended: %v", err)
		default:
		}
		if n := told.rows.Load(); n < 10 {
			return fmt.Errorf("%d so far", n)
		}
		return nil
	})

	weir(t, ctx, d, "migrate", "start")
	var m api.Migration
	if err := json.Unmarshal([]byte(weir(t, ctx, d, "migrate", "cutover", "--json")), &m); err != nil {
		t.Fatal(err)
	}

	moved := time.Now()
	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: destinationScript,
		Args:   []string{"-drive", "file=" + disk + ",if=virtio,format=raw,cache=none"},
	})

	took := time.Since(moved)
	end()
	<-ended

	if err != nil {
		t.Fatal(err)
	}

	acked := told.rows.Load()
	field := strings.Fields(out)
	if len(field) != 3 || field[0] != "ok" || field[1] != field[2] {
		t.Fatalf("the database at the destination says %q", out)
	}
	if n, err := strconv.ParseInt(field[1], 10, 64); err != nil || n < acked {
		t.Errorf("it holds %s transactions, %d were told", field[1], acked)
	}

	t.Logf("%d transactions told, %s there; downtime of the cutover %.2f s, then the guest's boot and its check of the database %.1f s",
		acked, field[1], m.Downtime, took.Seconds())
}

// rowsTold counts the transactions that the source reports by row number.
type rowsTold struct {
	port string
	rows atomic.Int64
}

func listenRows(t *testing.T) *rowsTold {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	r := &rowsTold{}
	_, r.port, _ = net.SplitHostPort(l.Addr().String())

	joined := make(chan struct{})
	go func() {
		defer close(joined)
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		for s := bufio.NewScanner(c); s.Scan(); {
			if _, err := strconv.ParseInt(s.Text(), 10, 64); err == nil {
				r.rows.Add(1)
			}
		}
	}()

	t.Cleanup(func() {
		_ = l.Close()
		<-joined
	})
	return r
}
