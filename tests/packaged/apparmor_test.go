package packaged

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestSourceUnderAppArmor sets up a source host in an emulated guest, whose kernel enforces the
// profiles of libvirt and QEMU.
//
//weir:heavy
func TestSourceUnderAppArmor(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "busybox", "mke2fs")
	l, dir := newLab(t), t.TempDir()
	data, address := filepath.Join(dir, "node"), testenv.Address(t)
	weir := func(args ...string) {
		_, err := harness.Run(l.ctx, append([]string{l.binary}, append(args, "--data", data)...)...)
		check(t, err)
	}

	weir("cluster", "init", "--name", "p1")
	node, err := harness.Spec{
		Binary: l.binary,
		Data:   data,
		Log:    filepath.Join(dir, "log"),
		Args:   []string{"provider", "--bootstrap", "--listen", address, "--admin", "127.0.0.1:0"},
	}.Start(l.ctx)
	check(t, err)
	defer func() { check(t, node.Stop()) }()

	token, err := node.Client.CreateJoinToken(l.ctx, api.JoinTokenCreate{Role: "gateway", Seconds: 3600})
	check(t, err)

	_, port, _ := net.SplitHostPort(address)
	script := fmt.Sprintf("token=%s address=10.0.2.2:%s\n%s", token.Token, port, l.file("apparmor.sh"))
	check(t, os.WriteFile(filepath.Join(l.share, "test.sh"), []byte(script), 0o600))
	check(t, os.WriteFile(filepath.Join(dir, "init"), []byte(l.file("init.sh")), 0o600))

	l.during("running the guest", func() {
		check(t, l.inCopy("gw1", dir, "image.sh").Run())
		image, err := guest.HostKernel(l.ctx, l.cache)
		check(t, err)
		_, err = image.Run(l.ctx, guest.Config{
			MemoryMiB: 3072,
			Output:    t.Output(),
			Files:     map[string]string{"init": filepath.Join(dir, "init")},
			Args: []string{"-cpu", "qemu64,+rdrand", "-drive", "if=virtio,format=raw,cache=unsafe,file=" + filepath.Join(dir, "disk"),
				"-append", "console=ttyS0 quiet panic=-1 no_timer_check cryptomgr.notests mitigations=off init_on_alloc=0 norandmaps tsc=reliable"},
		})
		check(t, err)
	})

	for point, fill := range map[string]byte{"db-vda@running": 1, "db-vdb@running": 2, "db-vda@stopped": 3} {
		file := filepath.Join(dir, point)
		weir("snapshot", "export", point, file)
		if content, _ := os.ReadFile(file); !bytes.Equal(content, bytes.Repeat([]byte{fill}, 1<<20)) {
			t.Errorf("%s is not filled with the byte %d", point, fill)
		}
	}
}
