package system

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// attachQEMU starts a QEMU that writes to a volume and stays attached. It returns when the gateway
// has seen the write.
func attachQEMU(t *testing.T, ctx context.Context, d *harness.Daemon, uri string) *exec.Cmd {
	t.Helper()
	qemu := exec.CommandContext(ctx, "qemu-io", "-f", "raw", "-c", "write -P 7 0 4k", "-c", "sleep 300000", uri)
	if err := qemu.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { killQEMU(qemu) })
	testenv.Until(t, "QEMU has written", func() bool {
		sessions, _ := d.Client.Sessions(ctx)
		return slices.ContainsFunc(sessions, func(s api.Session) bool { return s.WrittenBytes > 0 })
	})
	return qemu
}

func killQEMU(qemu *exec.Cmd) {
	_ = qemu.Process.Kill()
	_ = qemu.Wait()
}

// A QEMU that has outlived a crash of the gateway is stale after a revert. Later programs on the
// same computer are not.
//
//weir:extra
func TestRevertUnderDisconnectedHost(t *testing.T) {
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "web:1M"))
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 1)
	weir(t, ctx, d, "snapshot", "create", "web@good")

	for i, uri := range []func(*harness.Daemon, string) string{nbdURI, iscsiURI} {
		qemu := attachQEMU(t, ctx, d, uri(d, "web"))
		if err := errors.Join(qemu.Process.Signal(syscall.SIGSTOP), d.Kill()); err != nil {
			t.Fatal(err)
		}

		d = restarted(t, ctx, d)
		if list := weir(t, ctx, d, "session", "list", "--disconnected"); !strings.Contains(list, "127.0.0.1") {
			t.Errorf("the host is not listed: %s", list)
		}

		weir(t, ctx, d, "restore", "web", "--at", "good", "--yes")
		qemuBlock(t, ctx, "read", uri(d, "web"), 0, 1)
		if got, want := printedExport(d, "web"), fmt.Sprint("web+", i+1); got != want {
			t.Errorf("the steps have the export %s, want %s", got, want)
		}
	}
}

// Scripts that only read, or that log out, do not become stale. Python is not among the programs
// whose processes the gateway follows, so it counts as a remote client.
//
//weir:extra
func TestRevertAfterScripts(t *testing.T) {
	testenv.Need(t, "qemu-io", "nbdcopy", "nbdsh")
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "web:8M"))
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 1)
	weir(t, ctx, d, "snapshot", "create", "web@good")
	script := func(code string) { run(t, ctx, "/usr/bin/python3", "-m", "nbd", "-u", nbdURI(d, "web"), "-c", code) }

	revert := func() {
		t.Helper()
		weir(t, ctx, d, "restore", "web", "--at", "good", "--yes")
		qemuBlock(t, ctx, "read", nbdURI(d, "web"), 0, 1)
	}

	script("h.pread(512, 0)")
	revert()

	renamed := filepath.Join(t.TempDir(), "copier") // hides the name nbdcopy from the gateway
	run(t, ctx, "sh", "-c", `cp "$(command -v nbdcopy)" "$0" && "$0" "$1" - | head -c 1`, renamed, nbdURI(d, "web"))
	revert()

	script(fmt.Sprintf("import os; h.pwrite(bytes(512), 0); h.shutdown(); os.kill(%d, 9)", d.PID()))
	testenv.Until(t, "the gateway has ended", func() bool { return !d.Alive() })
	d = restarted(t, ctx, d)
	revert()

	script("h.pwrite(bytes(512), 0)")
	revert()
	if got := printedExport(d, "web"); got != "web+1" {
		t.Errorf("only the writer without a logout is stale, but the steps have the export %s", got)
	}
}

//weir:full-only
func TestPairRemembersAttachedHosts(t *testing.T) {
	r := newOperationRig(t)
	if r == nil {
		return
	}

	r.fillVolume(1)
	r.onPrimary("snapshot", "create", "v@good")
	host, err := nbd.Dial(pairNBD, "v")
	r.must(err)
	defer host.Close()

	r.must(host.WriteAt(make([]byte, 4096), 0, true))
	primary, secondary := r.paired()
	r.powerOff(primary)
	secondary.await(api.PairPrimary, api.PairAlone)
	r.readVolume()

	secondary.weir("restore", "v", "--at", "good", "--yes")
	if c, err := nbd.Dial(pairNBD, "v"); err == nil {
		t.Errorf("the host of the former primary is admitted after a revert: %v", c.Close())
	}
}

// A cutover under an attached host asks at a terminal, and warns a script.
//
//weir:extra
func TestCutoverNamesAttachedHosts(t *testing.T) {
	testenv.Need(t, "qemu-io", "script")
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "web:1M", "--disk", "web:raw:"+filepath.Join(t.TempDir(), "web.img")))
	attachQEMU(t, ctx, d, iscsiURI(d, "web"))
	waitDisks(t, ctx, d, "web")
	weir(t, ctx, d, "migrate", "start")
	cutover := shell.Word(weirBinary) + " migrate cutover --data " + shell.Word(d.Data)
	const named = "volume web is attached by initiator"

	terminal := exec.CommandContext(ctx, "script", "-qec", cutover, os.DevNull)
	terminal.Stdin = strings.NewReader("n\n")
	out, err := terminal.CombinedOutput()
	if m, _ := d.Client.Migration(ctx, api.DefaultGroup); err == nil || !bytes.Contains(out, []byte(named)) || m.State != "following" {
		t.Fatalf("at a terminal: %v, in state %s\n%s", err, m.State, out)
	}

	out, err = exec.CommandContext(ctx, "sh", "-c", cutover+" >/dev/null").CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("warning: "+named)) {
		t.Errorf("in a script: %v\n%s", err, out)
	}
}

// A host that detaches after the fence, as it may at its first write error, has lost its cache too.
// With --json, nothing else is printed.
func TestCutoverNamesAHostThatHasLeft(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "web:1M", "--disk", "web:raw:"+filepath.Join(t.TempDir(), "web.img")))
	host := dialNBD(t, d, "web")
	barrier := t.TempDir() // the cutover cannot finish while this directory exists
	hook(t, d, "start", "while test -d "+shell.Word(barrier)+"; do sleep 0.05; done")
	waitDisks(t, ctx, d, "web")
	weir(t, ctx, d, "migrate", "start")

	var out bytes.Buffer
	cutover := exec.CommandContext(ctx, weirBinary, "migrate", "cutover", "--json", "--data", d.Data)
	cutover.Stdout, cutover.Stderr = &out, &out

	if err := cutover.Start(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the fence refuses a write", func() bool { return host.WriteAt(make([]byte, 4096), 0, false) != nil })
	if err := host.Close(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the host has left", func() bool {
		sessions, err := d.Client.Sessions(ctx)
		return err == nil && len(sessions) == 0
	})

	if err := os.Remove(barrier); err != nil {
		t.Fatal(err)
	}
	if err := cutover.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}

	var m api.Migration
	if err := json.Unmarshal(out.Bytes(), &m); err != nil || len(m.Hosts) != 1 {
		t.Errorf("want JSON that names one host: %v\n%s", err, &out)
	}
}

// TestGuideAttach follows attach.md.
//
//weir:extra
func TestGuideAttach(t *testing.T) {
	testenv.Need(t, "qemu-io", "openssl")
	ctx := testContext(t, 5*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "attach.md")
	d := start(t, ctx, upSpec(t, "--volume", "web:1M"))
	page.On("gw", d.Data)
	page.Replace("10.1.0.0/16", "127.0.0.0/8")

	for _, step := range []string{"volume attach", "openssl", "--user"} {
		page.Run(step)
	}

	page.Aside("gw$ weir volume access set web --require-auth off", 0, "warning: volume web requires CHAP …",
		"weir volume access set web --require-auth on", "…")
	qemuBlock(t, ctx, "write", nbdURI(d, "web"), 0, 1)

	for _, step := range []string{"--sharing", "volume writes", "group mode"} {
		page.Run(step)
	}
}
