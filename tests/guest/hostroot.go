package guest

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed hostroot.sh
var hostRootScript string

//go:embed kvmroot.sh
var kvmRootScript string

//go:embed plainroot.sh
var plainRootScript string

//go:embed attachingroot.sh
var attachingRootScript string

// HostRoot returns the root directory of a Debian 12 libvirt host, which the caller must not
// change. It installs one in cache if there is none yet, which needs root and mmdebstrap.
func HostRoot(ctx context.Context, cache string) (string, error) {
	return installRoot(ctx, cache, hostRootScript)
}

// KVMHostRoot is like HostRoot, for a Debian 13 with its own kernel.
func KVMHostRoot(ctx context.Context, cache string) (string, error) {
	return installRoot(ctx, cache, kvmRootScript)
}

// PlainRoot is like HostRoot, for a Debian 12 without libvirt. It has its own kernel, open-iscsi
// and multipath-tools.
func PlainRoot(ctx context.Context, cache string) (string, error) {
	return installRoot(ctx, cache, plainRootScript)
}

// AttachingRoot is like PlainRoot, for a Debian 13 with ifupdown.
func AttachingRoot(ctx context.Context, cache string) (string, error) {
	return installRoot(ctx, cache, attachingRootScript)
}

func installRoot(ctx context.Context, cache, script string) (string, error) {
	sum := sha256.Sum256([]byte(script))
	dir := filepath.Join(cache, fmt.Sprintf("host-%x", sum[:8]))
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}

	unlock, err := lock(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()

	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}

	work, err := os.MkdirTemp(cache, "guest-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)

	// The namespace keeps the installer's mounts of /dev and /sys out of reach of RemoveAll.
	if _, err := run(ctx, work, "unshare", "--mount", "sh", "-euc", script); err != nil {
		return "", err
	}
	return dir, os.Rename(filepath.Join(work, "root"), dir)
}

// HostKernel returns a kernel with AppArmor, and an initramfs with busybox and the virtio drivers.
func HostKernel(ctx context.Context, cache string) (*Image, error) {
	return Recipe{
		Kernel:   Default.Kernel,
		Modules:  diskModules,
		Packages: []string{"busybox-static"},
	}.Prepare(ctx, cache)
}
