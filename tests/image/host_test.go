package image

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
)

// prepareGuests builds a Linux host with open-iscsi and udev, and the disk of a server that prints
// its history when it boots.
func (s *site) prepareGuests() {
	cache := filepath.Join(s.root, "build", "guest")
	recipe := guest.Default
	recipe.Programs = slices.Concat(recipe.Programs, []string{"udevadm", "blkid"})
	recipe.Packages = slices.Concat(recipe.Packages, []string{"udev"})
	recipe.Files = []string{"/usr/lib/udev/scsi_id", "/usr/lib/udev/rules.d/60-persistent-storage.rules"}
	host, err := recipe.Prepare(s.t.Context(), cache)
	s.must(err)
	s.must(os.Symlink(host.Kernel, filepath.Join(s.dir, "vmlinuz")))
	s.must(os.Symlink(host.Initrd, filepath.Join(s.dir, "initrd")))
	server := guest.Disk{Script: `echo "history: $(cat /history)"; sleep 1; poweroff -f`, SizeMiB: serverMiB}
	s.must(server.Build(s.t.Context(), cache, filepath.Join(s.dir, "server.img")))
}

// onHost boots a host, which attaches the volume by a page's steps and runs commands of
// testdata/host.sh. It returns their output.
func (s *site) onHost(steps facts, commands string) (out string) {
	s.t.Helper()
	files := map[string]string{"host.sh": "testdata/host.sh"}
	for name, text := range steps {
		files[name] = s.write(name, text)
	}

	host := guest.Image{Kernel: filepath.Join(s.dir, "vmlinuz"), Initrd: filepath.Join(s.dir, "initrd")}
	s.step("a host runs "+commands, func() (err error) {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		out, err = host.Run(ctx, guest.Config{Script: ". /host.sh; attach; " + commands, Files: files})
		return err
	})

	return out
}

// bootServer boots a VM that has only the given disk, and checks its history.
func (s *site) bootServer(disk, history string) {
	console := s.run("timeout", "300", "qemu-system-x86_64", "-m", "256", "-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-drive", "if=virtio,format=raw,file="+disk)
	if !strings.Contains(console, "history: "+history) {
		s.t.Errorf("the server lacks the history %q:\n%s", history, console)
	}
}

// These commands of qemu-io write data to a volume, and check it.
const (
	writeData = "write -f -P 0x5a 1M 2M"
	checkData = "read -P 0x5a 1M 2M"
)

// onVolume waits until a volume is served, and runs a command of qemu-io on it once.
func (s *site) onVolume(uri, command string) {
	s.t.Helper()
	s.await("the volume is served", 2*time.Second, func() error {
		_, err := harness.Run(s.t.Context(), "qemu-img", "info", "-f", "raw", uri)
		return err
	})
	s.run("qemu-io", "-f", "raw", "-c", command, uri)
}
