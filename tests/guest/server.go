package guest

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	//go:embed server_root.sh
	serverRoot string
	//go:embed server_disk.sh
	serverDisk string
)

// Server is a small Debian with systemd that stands for a physical server. Its methods need root.
//
// Its disk boots with BIOS and with UEFI. The root file system is on LVM, which has a devices file,
// and fstab names partitions of an NVMe disk. The initramfs has no virtio driver. The addresses are
// 10.0.2.15 on ens18 (ifupdown), 10.0.30.5 on eno3, and 10.0.40.5 on a bond of eno1 and eno2
// (systemd-networkd). Port 23 has a shell, and port 80 opens once all is mounted and LVM works.
type Server struct {
	// Dir has the unpacked packages in root, and the files of a newer kernel in update. Tests share
	// it, and must not change it.
	Dir string
}

var kernelABI = regexp.MustCompile(`-\d+-`)

// FetchServer downloads and unpacks the packages, unless they are in the directory cache.
func FetchServer(ctx context.Context, cache string) (Server, error) {
	older, newer, err := twoKernels(ctx, cache)
	if err != nil {
		return Server{}, err
	}

	sum := sha256.Sum256([]byte(older + newer + serverRoot))
	dir, err := filepath.Abs(filepath.Join(cache, fmt.Sprintf("server-%x", sum[:8])))
	if err != nil {
		return Server{}, err
	}

	unlock, err := lock(dir + ".lock")
	if err != nil {
		return Server{}, err
	}
	defer unlock()

	if _, err := os.Stat(dir); err == nil {
		return Server{dir}, nil
	}

	work, err := os.MkdirTemp(cache, "guest-")
	if err != nil {
		return Server{}, err
	}
	defer os.RemoveAll(work)

	if err := runScript(ctx, work, serverRoot, older, newer); err != nil {
		return Server{}, err
	}
	return Server{dir}, os.Rename(work, dir)
}

// twoKernels returns the packages of the current kernel and of an earlier one of its series.
func twoKernels(ctx context.Context, cache string) (older, newer string, err error) {
	apt, closeAPT, err := openAPT(ctx, "", cache)
	if err != nil {
		return "", "", err
	}
	defer closeAPT()

	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", "", err
	}

	unlock, err := lock(filepath.Join(cache, "apt.lock"))
	if err != nil {
		return "", "", err
	}
	defer unlock()

	if newer, _, err = apt.kernelPackage(ctx, Default.Kernel); err != nil {
		return "", "", err
	}

	all, err := apt.run(ctx, "", "apt-cache", "pkgnames", "linux-image-")
	if err != nil {
		return "", "", err
	}

	series := slices.DeleteFunc(strings.Fields(all), func(name string) bool {
		return name >= newer || kernelABI.ReplaceAllString(name, "") != kernelABI.ReplaceAllString(newer, "")
	})
	if len(series) == 0 {
		return "", "", fmt.Errorf("the archive has no earlier kernel of the series of %s", newer)
	}
	return slices.Max(series), newer, nil
}

// runScript runs a shell script in its own mount namespace.
func runScript(ctx context.Context, dir, script string, args ...string) error {
	return runWithInput(ctx, dir, strings.NewReader("{\n"+script+"} </dev/null"), append([]string{"unshare", "-m", "sh", "-eus"}, args...)...)
}

// Build writes the raw disk to an absolute path. Its initramfs is from initramfs-tools.
func (s Server) Build(ctx context.Context, path string) error { return s.change(ctx, "build", path) }

// UpdateKernel installs the newer kernel on a disk that is not in use, and builds its initramfs
// with the disk's dracut.
func (s Server) UpdateKernel(ctx context.Context, path string) error {
	return s.change(ctx, "update", path)
}

func (s Server) change(ctx context.Context, step, path string) error {
	work, err := os.MkdirTemp("", "weir-server-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	// With random addresses, the emulator would translate every program again each time that it
	// starts.
	return runScript(ctx, work, serverDisk, step, s.Dir, path, kernelArguments+" norandmaps udev.children_max=2 8250.nr_uarts=1 ipv6.disable=1")
}

// Hardware returns QEMU's arguments for the server with the disk at path. A local port leads to its
// shell.
func (Server) Hardware(path string, firmware Firmware, shellPort int) []string {
	args := []string{"-accel", "tcg", "-cpu", processor, "-m", "768", "-display", "none", "-nodefaults", "-no-reboot",
		"-uuid", "00000000-0000-4000-8000-000000000058",
		"-drive", "if=none,format=raw,cache=unsafe,id=disk,file=" + path, "-device", "nvme,serial=server,drive=disk,bootindex=1",
		"-netdev", network(map[int]int{23: shellPort}), "-device", "vmxnet3,netdev=n,addr=0x12,romfile="}

	for i := 1; i <= 3; i++ {
		args = append(args, "-device", fmt.Sprintf("vmxnet3,acpi-index=%d,romfile=", i))
	}

	if firmware == UEFI {
		args = append(args, "-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd",
			"-drive", "if=pflash,format=raw,snapshot=on,file=/usr/share/OVMF/OVMF_VARS_4M.fd")
	}

	return args
}
