package system

import (
	"context"
	_ "embed"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/resize.sh
var resizeScript string

const (
	resizeFrom = 16 << 20
	resizeTo   = 24 << 20
)

// Volumes grow while attached to a Linux kernel. Over iSCSI the kernel is notified at its next
// command (SBC-3, section 4.2.3) and sees the new size on a rescan. NBD has no such notification,
// so the kernel must attach again. Both can write to the new end.
//
//weir:full-only
func TestLinuxSeesResize(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "nbd-client", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", fmt.Sprintf("i:%d", resizeFrom), "--volume", fmt.Sprintf("n:%d", resizeFrom)))
	call := listen(t)
	defer func() { _ = call.Close() }()

	resized := make(chan error, 1)
	go func() { resized <- resizeOnCall(ctx, call, d) }()

	image := imageOf(t, ctx, guest.Default)
	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: fmt.Sprintf("ISCSI=%s NBD=%s RESIZE=%s\n%s", portOf(t, d.Addresses.ISCSI),
			portOf(t, d.Addresses.NBD), portOf(t, call.Addr().String()), resizeScript),
	})

	_ = call.Close() // the guest may never have connected
	if err != nil {
		t.Fatal(err)
	}
	if err := <-resized; err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		fmt.Sprintf("before iscsi=%d nbd=%d", resizeFrom, resizeFrom), `told [1-9]`, fmt.Sprintf("after iscsi=%d nbd=%d", resizeTo, resizeTo),
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}

	for _, volume := range []string{"i", "n"} {
		p := make([]byte, 4096)
		if err := dialNBD(t, d, volume).ReadAt(p, resizeTo-4096); err != nil {
			t.Fatal(err)
		}
		if line, _, _ := strings.Cut(string(p), "\n"); line != "nbd0" && !strings.HasPrefix(line, "sd") {
			t.Errorf("the end of %s holds %q", volume, line)
		}
	}
}

// resizeOnCall grows both volumes when the guest connects.
func resizeOnCall(ctx context.Context, call net.Listener, d *harness.Daemon) error {
	c, err := call.Accept()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	for _, volume := range []string{"i", "n"} {
		if _, err := harness.Run(ctx, weirBinary, "volume", "resize", volume, fmt.Sprint(resizeTo), "--data", d.Data); err != nil {
			return err
		}
	}
	return nil
}
