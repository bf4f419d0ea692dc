package guest

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Firmware selects the partition table and the boot loader of a Disk.
type Firmware int

const (
	BIOS Firmware = iota // an MBR, with GRUB in the sectors before the only partition
	UEFI                 // a GPT, with GRUB as EFI/BOOT/BOOTX64.EFI in partition 1, and the root file system in partition 2
)

// DiskTools are the programs that Disk.Build needs.
var DiskTools = []string{"busybox", "grub-mkimage", "mke2fs", "sfdisk", "mkfs.vfat", "mcopy", "mmd"}

// Disk describes a disk image that boots Linux through GRUB. The guest needs 256 MiB of memory, a
// virtio disk and, for its network, a virtio NIC. It runs the QEMU guest agent if it has the
// agent's channel, and shuts down cleanly when its power button is pressed.
type Disk struct {
	Firmware Firmware
	// Script is run at each boot by busybox's shell with -e and -u, as root, and may keep running.
	// The NIC eth0 is up, but has no address: use ip or udhcpc. The output goes to the first serial
	// port and to /run/script.log.
	Script string
	// Shutdown is run when the guest shuts down, before its processes are killed.
	Shutdown string
	// Modules are kernel modules to load in addition to the virtio drivers.
	Modules []string
	// Programs are local programs, by name or by absolute path. They are copied to the same path,
	// with their libraries.
	Programs []string
	// Trees are local directories that are copied to the same path.
	Trees []string
	// Files maps paths in the guest, without a leading slash, to local files.
	Files map[string]string
	// SizeMiB is the size of the disk; 0 means 96.
	SizeMiB int
}

const (
	mib         = 1 << 20
	espMiB      = 4
	rootLabel   = "guest-root"
	mbrCodeSize = 440
)

// kernelArguments turn off the slowest parts of a boot under emulation. Without no_timer_check, the
// kernel panics if a busy host delivers the first timer interrupts late.
const kernelArguments = "console=tty0 console=ttyS0 quiet loglevel=4 no_timer_check cryptomgr.notests mitigations=off nokaslr " +
	"init_on_alloc=0 audit=0 tsc=reliable noreplace-smp"

// Build writes the raw, sparse image to path. It does not need root. The kernel and the guest agent
// are downloaded once, and kept in the directory cache.
func (d Disk) Build(ctx context.Context, cache, path string) error {
	work, err := os.MkdirTemp("", "weir-disk-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)

	root := filepath.Join(work, "root")
	if err := d.populate(ctx, cache, root); err != nil {
		return err
	}
	if d.SizeMiB == 0 {
		d.SizeMiB = 96
	}

	image, err := os.Create(path)
	if err != nil {
		return err
	}
	defer image.Close()

	if err := image.Truncate(int64(d.SizeMiB) * mib); err != nil {
		return err
	}

	start, install := 1, installBIOS
	table := "label: dos\n"
	if d.Firmware == UEFI {
		start, install = 1+espMiB, installUEFI
		table = fmt.Sprintf("label: gpt\nstart=1MiB, size=%dMiB, type=U\n", espMiB)
	}

	size := d.SizeMiB - start - 1 // the last MiB has the copy of the GPT
	table += fmt.Sprintf("start=%dMiB, size=%dMiB, type=L", start, size)
	if d.Firmware == BIOS {
		table += ", bootable"
	}
	if err := runWithInput(ctx, "", strings.NewReader(table+"\n"), "sfdisk", "--quiet", "--no-tell-kernel", path); err != nil {
		return err
	}

	if _, err := run(ctx, "", "mke2fs", "-q", "-F", "-t", "ext4", "-b", "4096", "-L", rootLabel, "-d", root,
		"-E", fmt.Sprintf("offset=%d,nodiscard,root_owner=0:0,assume_storage_prezeroed=1", start*mib), path, fmt.Sprintf("%dM", size)); err != nil {
		return err
	}

	if err := install(ctx, work, image); err != nil {
		return err
	}
	return image.Close()
}

// grubImage returns a GRUB that boots the kernel of the root file system without a menu.
func grubImage(ctx context.Context, work, platform string, modules ...string) ([]byte, error) {
	config := "search.fs_label " + rootLabel + " root\nlinux /boot/vmlinuz " + kernelArguments + "\ninitrd /boot/initrd\nboot\n"
	if err := os.WriteFile(filepath.Join(work, "grub.cfg"), []byte(config), 0o644); err != nil {
		return nil, err
	}
	args := []string{"grub-mkimage", "-O", platform, "-o", "grub.img", "-c", "grub.cfg", "-p", "/boot", "ext2", "search_label", "linux", "boot"}
	if _, err := run(ctx, work, append(args, modules...)...); err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(work, "grub.img"))
}

// installBIOS relies on the defaults of GRUB's boot sector, which loads the rest of GRUB from
// sector 1.
func installBIOS(ctx context.Context, work string, image *os.File) error {
	core, err := grubImage(ctx, work, "i386-pc", "biosdisk", "part_msdos")
	if err != nil {
		return err
	}

	sector, err := os.ReadFile("/usr/lib/grub/i386-pc/boot.img")
	if err != nil {
		return err
	}
	if _, err := image.WriteAt(sector[:mbrCodeSize], 0); err != nil {
		return err
	}

	_, err = image.WriteAt(core, 512)
	return err
}

func installUEFI(ctx context.Context, work string, image *os.File) error {
	if _, err := grubImage(ctx, work, "x86_64-efi", "part_gpt", "efi_gop"); err != nil {
		return err
	}

	for _, args := range [][]string{
		{"mkfs.vfat", "-C", "esp", fmt.Sprint(espMiB * 1024)},
		{"mmd", "-i", "esp", "::EFI", "::EFI/BOOT"},
		{"mcopy", "-i", "esp", "grub.img", "::EFI/BOOT/BOOTX64.EFI"},
	} {
		if _, err := run(ctx, work, args...); err != nil {
			return err
		}
	}

	esp, err := os.ReadFile(filepath.Join(work, "esp"))
	if err != nil {
		return err
	}

	_, err = image.WriteAt(esp, mib)
	return err
}

func runWithInput(ctx context.Context, dir string, input io.Reader, args ...string) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stdin = dir, input
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
