package system

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// site is one provider that serves clones, and a gateway whose server moves there.
type site struct {
	*cluster
	provider *harness.Daemon
	addr     string
}

func startSite(t *testing.T, ctx context.Context, flags ...string) *site {
	t.Helper()
	s := &site{cluster: &cluster{nodes: map[string]*harness.Daemon{}, dir: t.TempDir()}}
	run(t, ctx, weirBinary, "cluster", "init", "--out", filepath.Join(s.dir, "certs"), "--nodes", "p1", "--gateways", "gw1,gw2,gw3")
	var err error
	if s.addr, err = testenv.ReserveAddress(); err != nil {
		t.Fatal(err)
	}
	s.provider = start(t, ctx, s.spec("p1", []string{"provider", "--listen", s.addr, "--certs", filepath.Join(s.dir, "certs", "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--serve-nbd", "127.0.0.1:0"}))
	s.gateway = s.startGateway(t, ctx, "gw1", flags...)
	return s
}

func (s *site) startGateway(t *testing.T, ctx context.Context, name string, flags ...string) *harness.Daemon {
	t.Helper()
	args := []string{"gateway", "--providers", s.addr, "--certs", filepath.Join(s.dir, "certs", name), "--nbd", "127.0.0.1:0",
		"--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--epoch", "200ms"}
	return start(t, ctx, s.spec(name, append(args, flags...)))
}

// grant lets a gateway take over the group gw1/main.
func (s *site) grant(t *testing.T, ctx context.Context, gateway string) {
	t.Helper()
	weir(t, ctx, s.provider, "group", "grant", "gw1/main", "--to", gateway)
}

// TestInstantCutover cuts a volume over to a clone at the provider while a host keeps writing. The
// clone is written to before its disk is filled. An attempt that cannot serve the clone leaves
// nothing behind. Finally QEMU switches to the plain disk during writes, and the clone is deleted.
//
//weir:extra
func TestInstantCutover(t *testing.T) {
	testenv.Need(t, "qemu-io", "qemu-system-x86_64")
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:256M")
	d := s.gateway
	folder := filepath.Join(t.TempDir(), "vm")
	disk := filepath.Join(folder, "v.img")
	place := "v=" + disk
	declined(t, ctx, d, 2, "migrate", "start", "--instant") // no place
	declined(t, ctx, d, 2, "migrate", "start", "--instant", "--place", place)

	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}

	weir(t, ctx, d, "migrate", "start", "--instant", "--node", "p1", "--place", place)
	w := startWriter(t, d)
	w.goesOn(t, ctx)

	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	if out := cutoverFails(t, ctx, d); !strings.Contains(out, "the source keeps running") {
		t.Errorf("a destination that is not there: %s", out)
	}
	if err := errors.Join(os.Mkdir(folder, 0o700), os.WriteFile(disk, []byte("somebody's"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if out := cutoverFails(t, ctx, d); !strings.Contains(out, "the source keeps running") {
		t.Errorf("a destination that has content already: %s", out)
	}
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}

	w.goesOn(t, ctx)
	if out := weir(t, ctx, s.provider, "clone", "list", "--json"); strings.Contains(out, "cutover-") {
		t.Errorf("the attempt left %s", out)
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}

	const mark = 200 << 20 // beyond the blocks that the writer reaches
	hook(t, d, "start", fmt.Sprintf(`test "$WEIR_DISKS" = '%s' && exec qemu-io -f raw -c 'write -P 0x5a %d 4k' -c flush "${WEIR_NBD#v=}"`, place, mark))
	var m api.Migration
	if err := json.Unmarshal([]byte(weir(t, ctx, d, "migrate", "cutover", "--json")), &m); err != nil {
		t.Fatal(err)
	}

	acked := w.end(t)
	if m.State != "done" || len(m.Steps) != 9 || m.Clone == nil || !m.Clone.Filled {
		t.Fatalf("the migration is %+v", m)
	}

	t.Logf("%d writes acknowledged, downtime %.2f s, steps %+v", acked, m.Downtime, m.Steps)
	refusesWrites(t, d)
	marked(t, disk, mark, 0x5a)
	pivot(t, ctx, s, m, disk, acked)
	declined(t, ctx, s.provider, 4, "clone", "delete", "nobody")
}

// marked checks 4 KiB of a disk.
func marked(t *testing.T, disk string, off int64, want byte) {
	t.Helper()
	f, err := os.Open(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	p := make([]byte, 4096)
	if _, err := f.ReadAt(p, off); err != nil {
		t.Fatal(err)
	}

	for i, b := range p {
		if b != want {
			t.Fatalf("byte %d of the disk is %#x, want %#x", off+int64(i), b, want)
		}
	}
}

// pivot makes QEMU switch from the clone to the plain disk during writes.
func pivot(t *testing.T, ctx context.Context, s *site, m api.Migration, disk string, acked uint64) {
	t.Helper()
	dir := t.TempDir()
	control := filepath.Join(dir, "qmp")
	frontend := testenv.Address(t)
	nbdHost, nbdPort, _ := net.SplitHostPort(frontend)
	host, port, _ := net.SplitHostPort(s.provider.Addresses.NBD)
	export := m.Clone.Volumes[0].Attach.NBD[strings.LastIndex(m.Clone.Volumes[0].Attach.NBD, "/")+1:]
	q := exec.CommandContext(ctx, "qemu-system-x86_64", "-M", "none", "-nodefaults", "-display", "none", "-S",
		"-qmp", "unix:"+control+",server=on,wait=off",
		"-blockdev", fmt.Sprintf("driver=nbd,node-name=clone,server.type=inet,server.host=%s,server.port=%s,export=%s", host, port, export),
		"-blockdev", "driver=raw,node-name=disk,file=clone")

	q.Stderr = os.Stderr
	if err := q.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = q.Process.Kill()
		_ = q.Wait()
	})

	c := dialQMP(t, ctx, control)
	c.do(t, `{"execute":"qmp_capabilities"}`)
	c.do(t, `{"execute":"nbd-server-start","arguments":{"addr":{"type":"inet","data":{"host":"`+nbdHost+`","port":"`+nbdPort+`"}}}}`)
	c.do(t, `{"execute":"block-export-add","arguments":{"type":"nbd","id":"e","node-name":"disk","name":"disk","writable":true}}`)

	guest, err := client.Dial(frontend, "disk")
	if err != nil {
		t.Fatal(err)
	}

	const from, blocks = int64(210 << 20), 4096
	written := make(chan int, 1)
	moved, more := make(chan struct{}), 200
	go func() {
		n, after := 0, 0
		for ; n < blocks && after < more; n++ {
			select {
			case <-moved:
				after++
			default:
			}
			if err := guest.WriteAt(pattern(uint64(n), 4096), from+int64(n)*4096, n%16 == 0); err != nil {
				t.Errorf("write %d beside the move: %v", n, err)
				break
			}
		}

		written <- n
	}()

	c.do(t, `{"execute":"blockdev-add","arguments":{"driver":"file","filename":"`+disk+`","node-name":"plain"}}`)
	c.do(t, `{"execute":"blockdev-reopen","arguments":{"options":[{"driver":"raw","node-name":"disk","file":"plain"}]}}`)
	c.do(t, `{"execute":"blockdev-del","arguments":{"node-name":"clone"}}`)
	close(moved)
	weir(t, ctx, s.provider, "clone", "delete", m.Clone.Name)
	n := <-written

	if err := guest.Flush(); err != nil {
		t.Errorf("the guest behind the move: %v", err)
	}

	_ = guest.Close()
	c.do(t, `{"execute":"quit"}`)
	f, err := os.Open(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	got := make([]byte, 4096)
	for i := range n {
		if _, err := f.ReadAt(got, from+int64(i)*4096); err != nil || string(got) != string(pattern(uint64(i), 4096)) {
			t.Fatalf("write %d of %d beside the move is not on the disk (%v)", i, n, err)
		}
	}

	t.Logf("%d writes beside the move to the plain disk", n)
	if acked < (200<<20)/writerBlock {
		holdsSome(t, disk, acked)
	}
}

// holdsSome checks the blocks whose writes the source has acknowledged.
func holdsSome(t *testing.T, disk string, acked uint64) {
	t.Helper()
	f, err := os.Open(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	p := make([]byte, 8)
	for i := range acked {
		if _, err := f.ReadAt(p, int64(i)*writerBlock); err != nil || binary.LittleEndian.Uint64(p) != i+1 {
			t.Fatalf("block %d of %d holds %d (%v)", i, acked, binary.LittleEndian.Uint64(p), err)
		}
	}
}

// qmp is a connection to QEMU's monitor.
type qmp struct {
	conn net.Conn
	in   *bufio.Scanner
}

func dialQMP(t *testing.T, ctx context.Context, path string) *qmp {
	t.Helper()
	var conn net.Conn
	testenv.Eventually(t, "QEMU answers", func() (err error) {
		conn, err = net.Dial("unix", path)
		return err
	})
	t.Cleanup(func() { _ = conn.Close() })

	q := &qmp{conn: conn, in: bufio.NewScanner(conn)}
	if !q.in.Scan() {
		t.Fatal("QEMU does not greet")
	}
	return q
}

// do makes one call and waits for its answer.
func (q *qmp) do(t *testing.T, command string) {
	t.Helper()
	if _, err := fmt.Fprintln(q.conn, command); err != nil {
		t.Fatal(err)
	}

	for q.in.Scan() {
		var answer struct {
			Return *json.RawMessage
			Error  *struct{ Desc string }
		}

		if err := json.Unmarshal(q.in.Bytes(), &answer); err != nil {
			t.Fatal(err)
		}

		switch {
		case answer.Error != nil:
			t.Fatalf("%s: %s", command, answer.Error.Desc)
		case answer.Return != nil:
			return
		}
	}

	t.Fatalf("%s: QEMU has ended: %v", command, q.in.Err())
}
