package system

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var restarts = flag.Int("restarts", 4, "orderly restarts of the gateway that TestRestartsUnderLoad does")

//go:embed testdata/restarts.sh
var restartsScript string

// restartVolumes are the volumes for the kernel's NBD client, its iSCSI initiator, and QEMU.
var restartVolumes = []string{"k", "i", "q"}

// A clean gateway restart causes no client error. Linux over NBD and iSCSI, and QEMU over NBD, keep
// working through repeated restarts, and the Linux clients verify each block that they read.
//
//weir:full-only
func TestRestartsUnderLoad(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "qemu-img", "iscsid", "busybox")
	ctx := testContext(t, 10*time.Minute+time.Duration(*restarts)*time.Minute)

	nbd, iscsi := freePort(t), freePort(t)
	spec := harness.Spec{
		Binary: weirBinary,
		Data:   filepath.Join(t.TempDir(), "data"),
		Log:    filepath.Join(t.TempDir(), "log"),
		Args:   []string{"up", "--admin", "127.0.0.1:0", "--nbd", fmt.Sprintf("127.0.0.1:%d", nbd), "--iscsi", fmt.Sprintf("127.0.0.1:%d", iscsi)},
	}

	for _, v := range restartVolumes {
		spec.Args = append(spec.Args, "--volume", v+":8M")
	}

	d := start(t, ctx, spec)
	control := listen(t)
	image := imageOf(t, ctx, guest.Default)
	hammer := filepath.Join(t.TempDir(), "hammer")
	run(t, ctx, "env", "CGO_ENABLED=0", "go", "build", "-o", hammer, "github.com/weirstor/weir/tests/guest/hammer")

	login, qemuOptions := guestLogin(t, d, "i"), qemuNBDOptions(t, d, "q")

	type result struct {
		out string
		err error
	}

	linux, qemu := make(chan result, 1), make(chan error, 1)
	go func() {
		defer func() { _ = control.Close() }() // stops goroutines that wait for a dead guest
		out, err := image.Run(ctx, guest.Config{
			Output: &progressLog{t: t, source: "guest"},
			Script: fmt.Sprintf("NBD=%d CONTROL=%s\n%s%s", nbd, portOf(t, control.Addr().String()), login, restartsScript),
			Files:  map[string]string{"weir": weirBinary, "hammer": hammer},
		})
		linux <- result{out, err}
	}()

	conn, err := control.Accept()
	if err != nil {
		r := <-linux
		t.Fatalf("%v\n%s", r.err, r.out)
	}

	go func() { _, _ = io.Copy(io.Discard, conn) }()
	working, stop := context.WithCancel(ctx)
	go func() { qemu <- benchQEMU(working, ctx, qemuOptions) }()

	for n := range *restarts {
		worked(t, ctx, d)
		if err := d.Stop(); err != nil {
			t.Fatal(err)
		}
		if d, err = d.Restart(ctx); err != nil {
			t.Fatal(err)
		}
		testenv.Progress(t, "restart %d", n+1)
	}

	worked(t, ctx, d)
	stop()
	_ = conn.Close()

	if err := <-qemu; err != nil {
		t.Errorf("QEMU: %v", err)
	}

	r := <-linux
	if r.err != nil {
		t.Errorf("Linux: %v", r.err)
	}

	t.Log(r.out)
	checkEnd(t, d)
}

// worked returns when each client has written to the gateway since it was started.
func worked(t *testing.T, ctx context.Context, d *harness.Daemon) {
	t.Helper()
	const enough = 20 // writes
	waits(t, ctx, "every client writes again", func() error {
		list, err := d.Client.Volumes(ctx)
		if err != nil {
			t.Fatalf("%v\n%s", err, d.LogTail())
		}

		busy := 0
		for _, v := range list {
			if v.Host.WriteOps >= enough {
				busy++
			}
		}

		if busy != len(restartVolumes) {
			return fmt.Errorf("the volumes are %+v\n%s", list, d.LogTail())
		}
		return nil
	})
}

// benchQEMU writes with QEMU's NBD client until working is done. It is one process, because QEMU
// does not wait for a gateway at its start.
func benchQEMU(working, ctx context.Context, options string) error {
	bench := exec.CommandContext(working, "qemu-img", "bench", "-w", "-c", "2000000000", "-d", "64", "-s", "4096", "-t", "none", "--image-opts", options)
	out, err := bench.CombinedOutput()
	if working.Err() != nil { // a failed request would have ended it earlier
		return ctx.Err()
	}
	return fmt.Errorf("qemu-img has ended: %w: %s", err, strings.TrimSpace(string(out)))
}
