package system

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/lifecycle_database.sh
var lifecycleScript string

const (
	lifecycleUUID   = "5e0c9f0a-3b57-4d52-9a41-6c1d2e7f8a90"
	lifecycleDomain = `<domain type='qemu'><name>db</name><uuid>` + lifecycleUUID + `</uuid><memory unit='MiB'>256</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features><devices>
<disk type='file'><driver type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/><boot order='1'/></disk>
<disk type='file'><driver type='qcow2'/><source file='%s'/><target dev='vdb' bus='virtio'/></disk>
<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
<serial type='null'/><video><model type='vga'/></video><memballoon model='none'/></devices></domain>`

	// lifecycleShutdown commits a last transaction, so that only a clean shutdown before the last
	// round has it.
	lifecycleShutdown = `chroot /mnt su postgres -c "psql -h /tmp -c \"insert into t(x) values ('shutdown')\""
kill -INT $(head -1 /mnt/data/postmaster.pid)
while [ -e /mnt/data/postmaster.pid ]; do sleep 0.2; done`
)

// asPostgres runs a command in the database's guest on a host, and returns its output.
func (s *failbackSites) asPostgres(h *failbackHost, command string) (string, error) {
	var reply struct {
		Return struct {
			PID, Exitcode int
			Exited        bool
			Out           []byte `json:"out-data"`
		}
	}

	agent := func(format string, args ...any) error {
		out, err := h.libvirt.TryVirsh("qemu-agent-command", "--timeout", "60", lifecycleUUID, fmt.Sprintf(format, args...))
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(out), &reply)
	}

	err := agent(`{"execute":"guest-exec","arguments":{"path":"/bin/sh","arg":["-c","chroot /mnt su postgres -c \"$0\" 2>&1",%q],"capture-output":true}}`, command)
	for err == nil && !reply.Return.Exited && s.ctx.Err() == nil {
		time.Sleep(300 * time.Millisecond)
		err = agent(`{"execute":"guest-exec-status","arguments":{"pid":%d}}`, reply.Return.PID)
	}

	if err == nil && reply.Return.Exitcode != 0 {
		err = fmt.Errorf("%s: %s", command, reply.Return.Out)
	}
	return strings.TrimSpace(string(reply.Return.Out)), err
}

// TestLifeOfADatabase protects a Linux guest with PostgreSQL, migrates it between two hosts,
// restores it, fails it over, changes it and fails it back, and then does all of that again. After
// each stage, the database must have exactly the right transactions.
//
//weir:heavy
func TestLifeOfADatabase(t *testing.T) {
	testenv.Need(t, append([]string{"pgbench", "mkfs.ext4"}, guest.DiskTools...)...)
	testenv.NeedRoot(t, "create a database as the user postgres")
	stage := stopwatch(t)
	s := startFailbackSites(t, testContext(t, 40*time.Minute), nil)
	other := s.addHost("gw2", virttest.Start(t))
	s.weir(s.node, "cluster", "site", "home", "gw1", "gw2")
	root, err := harness.Root()
	s.must(err)
	boot, data := filepath.Join(s.dir, "boot.raw"), filepath.Join(s.dir, "data.qcow2")
	s.must(guest.Disk{Script: lifecycleScript, Shutdown: lifecycleShutdown}.Build(s.ctx, filepath.Join(root, "build", "guest"), boot))
	run(t, s.ctx, "qemu-img", "convert", "-f", "raw", "-O", "qcow2", postgresImage(t, s.ctx), data)
	s.home.libvirt.Define(t, fmt.Sprintf(lifecycleDomain, boot, data))
	s.home.libvirt.Virsh(t, "start", "db")

	var want []string
	commit := func(h *failbackHost, row string) string {
		t.Helper()
		_, err := s.asPostgres(h, `psql -h /tmp -c "insert into t(x) values ('`+row+`')"`)
		s.must(err)
		return row
	}

	expect := func(h *failbackHost, after string) {
		t.Helper()
		var got string
		testenv.Eventually(t, "the database answers", func() (err error) {
			if got, err = s.asPostgres(h, `psql -h /tmp -Atc "select string_agg(x, ' ' order by n) from t"`); err != nil {
				time.Sleep(2 * time.Second) // each attempt slows the boot down
			}
			return err
		})

		if got != strings.Join(want, " ") {
			t.Fatalf("after %s, the database has %q, want %q", after, got, want)
		}

		stage(after)
	}

	expect(s.home, "the first boot")
	s.protect(s.home, "db", "--standby", s.disks)
	s.awaitProtected(s.home, "db")
	s.setPlan("[[{group: gw1/db}]]")

	for _, life := range []string{"1", "2"} {
		want = append(want, commit(s.home, "protected"+life))
		s.weir(s.home.Daemon, "snapshot", "create", "db-vdb@good"+life)

		testenv.Eventually(t, "libvirt migrates the VM, which it refuses during a round", func() error {
			_, err := s.home.libvirt.TryVirsh("migrate", "db", other.libvirt.URI, "--live", "--unsafe", "--persistent", "--undefinesource",
				"--migrateuri", "unix://"+filepath.Join(other.libvirt.Dir, "migration"))
			return err
		})

		s.home, other = other, s.home
		s.awaitProtected(s.home, "db")
		expect(s.home, "the migration")

		commit(s.home, "mistake")
		s.weir(s.home.Daemon, "restore", "db", "--at", "good"+life, "--stop", "--yes")
		s.home.libvirt.Virsh(t, "start", "db")
		expect(s.home, "the restore")

		want = append(want, commit(s.home, "restored"+life))
		s.weir(s.home.Daemon, "snapshot", "create", "db-vdb@sent"+life)
		s.must(s.home.Kill())
		commit(s.home, "unsent")
		s.home.libvirt.Virsh(t, "destroy", "db")
		s.weir(s.node, "failover", "--plan", "shop", "--force")
		expect(s.standby, "the failover")

		want = append(want, commit(s.standby, "away"+life))
		s.awaitProtected(s.standby, "db")
		s.home.Daemon = start(t, s.ctx, s.home.Spec)
		s.failback(s.node, api.StageWaiting, "--plan", "shop")
		want = append(want, commit(s.standby, "late"+life), "shutdown")

		if done := s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes"); done.Machines[0].Unsent.Bytes == 0 {
			t.Error("the unsent transaction was not saved")
		}

		expect(s.home, "the failback")
		if log, err := s.asPostgres(s.home, "cat /data/log"); err != nil || !strings.Contains(log, "was shut down at") {
			t.Errorf("the database was not shut down cleanly: %v\n%s", err, log)
		}

		s.expectAsBefore(2)
	}

	_, err = s.asPostgres(s.home, "pg_amcheck -h /tmp --heapallindexed -d postgres")
	s.must(err)
}
