package system

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// exec runs a script in the guest, and fails the test unless it succeeds.
func (m *databaseMachine) exec(script string) string {
	m.t.Helper()
	var reply struct {
		Return struct {
			PID      int
			Exited   bool
			ExitCode int
			Output   []byte `json:"out-data"`
		}
	}

	m.must(json.Unmarshal([]byte(m.agent(fmt.Sprintf(`{"execute":"guest-exec","arguments":{"path":"/bin/sh","arg":["-ec",%q],"capture-output":true}}`,
		"exec 2>&1\n"+script))), &reply))
	testenv.Until(m.t, "the script has ended", func() bool {
		m.must(json.Unmarshal([]byte(m.agent(fmt.Sprintf(`{"execute":"guest-exec-status","arguments":{"pid":%d}}`, reply.Return.PID))), &reply))
		return reply.Return.Exited
	})

	if reply.Return.ExitCode != 0 {
		m.t.Fatalf("%s\nexit %d:\n%s", script, reply.Return.ExitCode, reply.Return.Output)
	}
	return string(reply.Return.Output)
}

// TestProtectedDatabaseServer protects a running database server from within, boot disk included,
// and cuts it over under load.
//
//weir:heavy
func TestProtectedDatabaseServer(t *testing.T) {
	ctx, stage := testContext(t, 20*time.Minute), stopwatch(t)
	m := startDatabaseMachine(t, ctx, guest.Disk{SizeMiB: 256, Files: map[string]string{"usr/bin/weir": weirBinary}})
	stage("the database is under load")
	d := start(t, ctx, upSpec(t, "--admin-tls", "on"))
	var e api.Enrollment
	m.must(json.Unmarshal([]byte(weir(t, ctx, d, "protect", "enroll", "db", "--gateway", "10.0.2.2:"+portOf(t, d.Addresses.Admin),
		"--every", "2s", "--standby", t.TempDir(), "--json")), &e))

	// The agent gets most of the only processor until the first copy is complete, which shortens
	// the test.
	t.Log(m.exec("renice -n -15 $$; mount -t bpf bpf /sys/fs/bpf\n" + strings.Replace(e.Command, "sudo ", "", 1) + " --max-pause 10s\n" + startAgent))

	var p api.Protection
	advance := func(state string, reached func(before api.Protection) bool) {
		before := p
		testenv.Eventually(t, state, func() (err error) {
			if p, err = client.Do(ctx, d.Client, calls.GetProtection, calls.OfMachine{Machine: "db"}); err == nil && !reached(before) {
				err = fmt.Errorf("%s: %s; round %+v", p.State, p.Reason, p.Round)
			}
			return err
		})
		testenv.Progress(t, "%s: %s; last round %+v", state, p.StateText(), p.Last)
	}

	for p.Point == nil {
		advance("the first copy advances", func(before api.Protection) bool {
			return p.Point != nil || p.Round != nil && (before.Round == nil || p.Round.Done > before.Round.Done+32<<20)
		})
	}

	m.exec("renice -n 15 $(ls /proc/$(cat /run/agent)/task) || true # a thread may have ended")
	for range 2 {
		m.awaitTransactions(10)
		advance("there is a new recovery point", func(before api.Protection) bool { return p.Point.End > before.Point.End })
	}

	advance("the standby disks are ready", func(api.Protection) bool { return p.StandbyState == "ready" })
	t.Log(m.exec("grep -E 'VmHWM|RssAnon' /proc/$(cat /run/agent)/status"))
	m.awaitTransactions(30)
	stage("the server is protected")

	weir(t, ctx, d, "migrate", "start", "db", "--wait")
	t.Log(m.exec("cat /run/agent.log"))

	// The cutover compares all disks, and the busy database must not starve the agent meanwhile.
	m.exec("renice -n -30 $(ls /proc/$(cat /run/agent)/task) || true")
	weir(t, ctx, d, "migrate", "cutover", "db")
	testenv.Until(t, "the server has powered off", func() bool { return m.libvirt.Virsh(t, "domstate", "db") == "shut off" })
	stage("the cutover")
	m.checkCopy(d)
}
