package system

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/protect_database.sh
var protectDatabaseScript string

// databaseMachine is the libvirt VM "db". It boots through GRUB from one disk, and runs PostgreSQL
// under pgbench on another.
type databaseMachine struct {
	t       *testing.T
	ctx     context.Context
	libvirt *virttest.Daemon
	rows    *rowsTold    // the transactions that the database has acknowledged
	verdict net.Listener // to which a booted copy sends the result of its check
}

const databaseDomain = `<domain type='qemu'><name>db</name><memory unit='MiB'>640</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features><devices>
<disk type='file'><driver type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/><boot order='1'/></disk>
<disk type='file'><driver type='qcow2'/><source file='%s'/><target dev='vdb' bus='virtio'/></disk>
<interface type='user'><model type='virtio'/></interface>
<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
<serial type='file'><source path='%s'/></serial><video><model type='vga'/></video><memballoon model='none'/></devices></domain>`

// startDatabaseMachine returns once the database is under load. disk may add files and modules to
// the boot disk. Its Script runs at the first boot before the database starts, when the host can be
// reached as 10.0.2.2.
func startDatabaseMachine(t *testing.T, ctx context.Context, disk guest.Disk) *databaseMachine {
	testenv.Need(t, append([]string{"pgbench", "mkfs.ext4", "qemu-img"}, guest.DiskTools...)...)
	testenv.NeedRoot(t, "create a database as the user postgres")
	m := &databaseMachine{t: t, ctx: ctx, libvirt: virttest.Start(t), rows: listenRows(t)}
	root, err := harness.Root()
	m.must(err)
	m.verdict, err = net.Listen("tcp", "127.0.0.1:0")
	m.must(err)
	t.Cleanup(func() { m.verdict.Close() })

	disk.Script = fmt.Sprintf("TELL=%s VERDICT=%d\n%s\nprepare() {\n:\n%s\n}\ncheck() {\n%s\n}\nmain\n", m.rows.port, m.verdict.Addr().(*net.TCPAddr).Port,
		protectDatabaseScript, disk.Script, strings.Replace(postgresDestination, "/dev/vda", "/dev/vdb", 1))
	boot, data, console := filepath.Join(m.libvirt.Dir, "boot.raw"), filepath.Join(m.libvirt.Dir, "data.qcow2"), filepath.Join(m.libvirt.Dir, "console")
	m.must(disk.Build(ctx, filepath.Join(root, "build", "guest"), boot))
	run(t, ctx, "qemu-img", "convert", "-f", "raw", "-O", "qcow2", postgresImage(t, ctx), data)
	m.libvirt.Define(t, fmt.Sprintf(databaseDomain, boot, data, console))
	m.libvirt.Virsh(t, "start", "db")

	t.Cleanup(func() {
		if t.Failed() {
			out, _ := harness.Run(context.Background(), "tail", "-n", "40", console)
			t.Logf("the source's console:\n%s", out)
		}
		// This ends the connection that listenRows waits for. It fails if a cutover has powered the
		// guest off.
		_, _ = m.libvirt.TryVirsh("destroy", "db")
	})

	m.awaitTransactions(30)
	return m
}

func (m *databaseMachine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// awaitTransactions waits until the database has acknowledged n more transactions.
func (m *databaseMachine) awaitTransactions(n int64) {
	m.t.Helper()
	awaitRows(m.t, m.ctx, m.rows, nil, m.rows.rows.Load()+n)
}

// agent sends a command to the guest agent, and returns the JSON of its reply.
func (m *databaseMachine) agent(command string) string {
	m.t.Helper()
	return m.libvirt.Virsh(m.t, "qemu-agent-command", "--timeout", "60", "db", command)
}

// checkCopy boots the machine from the definition that the gateway prints after its cutover, on
// another libvirt daemon. The database there must be intact and have every acknowledged
// transaction.
func (m *databaseMachine) checkCopy(gateway *harness.Daemon) {
	t := m.t
	t.Helper()
	domain := weir(t, m.ctx, gateway, "migrate", "domain", "db", "--name", "db", "--no-kvm")
	t.Logf("the printed definition:\n%s", domain)
	domain = regexp.MustCompile(`(?m)^# note: .*\n`).ReplaceAllString(domain, "") // from the standard error

	// The test's daemon has no networks.
	domain = regexp.MustCompile(`<interface type="network"`).ReplaceAllString(domain, `<interface type="user"`)
	domain = regexp.MustCompile(`<source network=.*?</source>`).ReplaceAllString(domain, "")
	destination := virttest.Start(t)
	destination.Define(t, domain)
	destination.Virsh(t, "start", "db")
	defer context.AfterFunc(m.ctx, func() { m.verdict.Close() })()

	conn, err := m.verdict.Accept()
	m.must(err)
	defer conn.Close()

	testenv.Progress(t, "the copy has booted")
	deadline, _ := m.ctx.Deadline()
	m.must(conn.SetDeadline(deadline))
	verdict, err := io.ReadAll(conn)
	m.must(err)

	rows, pgbench := postgresSays(t, strings.TrimPrefix(string(verdict), "nothing was redone\n"))
	acknowledged := m.rows.rows.Load()
	if rows < acknowledged {
		t.Errorf("the copy has %d transactions, but the source acknowledged %d", rows, acknowledged)
	}

	t.Logf("the source acknowledged %d transactions; the copy has %d, and %d of pgbench", acknowledged, rows, pgbench)
}

// TestProtectedDatabaseVM protects a running database VM with frozen rounds, kills the gateway
// while the guest is frozen, and cuts the VM over under load.
//
//weir:heavy
func TestProtectedDatabaseVM(t *testing.T) {
	ctx, stage, standby, scratch := testContext(t, 20*time.Minute), stopwatch(t), t.TempDir(), virttest.Dir(t)
	m := startDatabaseMachine(t, ctx, guest.Disk{})
	stage("the database is under load")
	d := start(t, ctx, upSpec(t))
	weir(t, ctx, d, "protect", "vm", "db", "--libvirt", m.libvirt.URI, "--scratch", scratch+":512M", "--every", "2s", "--freeze", "--standby", standby)

	waits(t, ctx, "a frozen round is sealed and the standby disks are ready", func() error {
		s, err := client.Do(ctx, d.Client, calls.GetProtection, calls.OfMachine{Machine: "db"})
		if err == nil && (s.State != api.ProtectionActive || s.StandbyState != "ready" || !s.Last.Application) {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})

	stage("the VM is protected")

	marker := filepath.Join(d.Data, "vms", "db", "frozen")
	for began := time.Now(); ; time.Sleep(time.Millisecond) { // a freeze is too short for the usual polling
		if found, _ := filepath.Glob(marker); found != nil {
			break
		} else if time.Since(began) > testenv.WaitLimit {
			t.Fatal("no round freezes the guest")
		}
	}

	m.must(d.Kill())
	testenv.Until(t, "the backup process has cleaned up", func() bool {
		left, _ := filepath.Glob(filepath.Join(scratch, "*"))
		return left == nil
	})

	if status := m.agent(`{"execute":"guest-fsfreeze-status"}`); !strings.Contains(status, "thawed") {
		t.Fatalf("after the gateway was killed, the guest's file systems are %s", status)
	}

	m.awaitTransactions(30)
	d = start(t, ctx, d.Spec)
	stage("the guest was thawed without the gateway")

	weir(t, ctx, d, "migrate", "start", "db", "--wait")
	m.libvirt.Virsh(t, "suspend", "db") // the guest has no init system that would shut it down
	var done api.Migration
	m.must(json.Unmarshal([]byte(weir(t, ctx, d, "migrate", "cutover", "db", "--json")), &done))

	if state := m.libvirt.Virsh(t, "domstate", "db"); state != "paused" {
		t.Errorf("after the cutover the source is %s, want paused", state)
	}

	stage(fmt.Sprintf("the cutover had a downtime of %.2f s", done.Downtime))
	m.checkCopy(d)
}
