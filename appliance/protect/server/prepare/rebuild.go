package prepare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/shell"
)

// Suffices reports whether an initramfs has what the copy of a prepared server needs.
func Suffices(h host.Host, l host.Listing) bool {
	return l.Supports(api.BusVirtio) && (hasRules(l) || !needsRules(h, l))
}

func hasRules(l host.Listing) bool {
	return slices.ContainsFunc(l.Files, func(path string) bool { return filepath.Base(path) == filepath.Base(rulesFile) })
}

func needsRules(h host.Host, l host.Listing) bool {
	return slices.Contains(l.Files, host.LVMDevicesFile[1:]) ||
		slices.ContainsFunc(h.DiskMentions(), func(m host.Mention) bool { return m.Early && host.Position(filepath.Base(m.Name)) < 0 })
}

// rebuild is the replacement of one initramfs.
type rebuild struct {
	host.Image
	host    host.Host
	old     host.Listing
	oldInfo os.FileInfo
	built   string // the path of the new file on the server
}

// planRebuilds returns the images that lack a driver, or that need newer rules.
func planRebuilds(ctx context.Context, h host.Host) (rebuilds []*rebuild, err error) {
	rules, err := os.Stat(h.Path(rulesFile))
	if err != nil {
		return nil, err
	}

	for _, image := range h.Images() {
		info, err := os.Stat(h.Path(image.Path))
		if err != nil {
			return nil, err
		}
		l, err := h.List(ctx, image)
		if err != nil {
			return nil, err
		}
		if !Suffices(h, l) || needsRules(h, l) && info.ModTime().Before(rules.ModTime()) {
			rebuilds = append(rebuilds, &rebuild{Image: image, host: h, old: l, oldInfo: info})
		}
	}

	return rebuilds, nil
}

// fromInitramfsTools looks at the image, because both generators can be installed.
func (r *rebuild) fromInitramfsTools() bool {
	return slices.Contains(r.old.Files, "conf/initramfs.conf")
}

// usualCommand returns the command with which an administrator rebuilds the image.
func (r *rebuild) usualCommand() []string {
	if r.fromInitramfsTools() {
		return []string{"update-initramfs", "-u", "-k", r.Release}
	}
	return []string{"dracut", "--force", r.Path, r.Release}
}

// build creates and checks the new image, and leaves the old one in use.
func (r *rebuild) build(ctx context.Context) error {
	if err := r.requireSpace(2 * r.oldInfo.Size()); err != nil {
		return err
	}

	unchanged := func(err error) error {
		return api.Advise(fmt.Errorf("rebuilding %s: %w", r.Path, err), "the server keeps its present initramfs; remove the cause, and repeat this command")
	}

	if err := r.generate(ctx); err != nil {
		return unchanged(err)
	}

	l, err := r.host.List(ctx, host.Image{Release: r.Release, Path: r.built})
	if err != nil {
		return unchanged(err)
	}

	if lost := lostParts(r.old, l); len(lost) > 0 {
		return api.WithAdvice(fmt.Errorf("%w: %s was not replaced, because a new one would lack %d of its parts, such as %s", api.ErrConflict,
			r.Path, len(lost), strings.Join(lost[:min(len(lost), 5)], ", ")),
			api.Step("the server's configuration has changed since that file was built; if the server boots without these parts, first run",
				shell.Join(r.usualCommand()...)))
	}

	if !Suffices(r.host, l) {
		return unchanged(errors.New("the new file lacks virtio_pci, virtio_blk or Weir's udev rules; check that this kernel's modules are all installed"))
	}

	info, err := os.Stat(r.host.Path(r.built))
	if err != nil {
		return unchanged(err)
	}
	if err := os.Chmod(r.host.Path(r.built), info.Mode()&r.oldInfo.Mode()); err != nil { // it may hold keys
		return unchanged(err)
	}
	return r.requireSpace(info.Size())
}

// requireSpace makes sure that the system can still rebuild the initramfs itself afterwards.
func (r *rebuild) requireSpace(bytes int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(r.host.Path(r.Path), &fs); err != nil {
		return fmt.Errorf("reading the free space of /boot: %w", err)
	}
	if lacking := bytes - int64(fs.Bavail)*int64(fs.Bsize); lacking > 0 {
		return api.Advise(fmt.Errorf("%w: /boot needs at least %d MiB more free space to rebuild %s safely", api.ErrConflict, lacking>>20+1, r.Path),
			"the server keeps its present initramfs; remove an old kernel, and repeat this command")
	}
	return nil
}

func (r *rebuild) generate(ctx context.Context) error {
	if err := os.MkdirAll(r.host.Path(bootDir), 0o700); err != nil {
		return err
	}

	// The name is unique, because the generator of a killed command may still be writing.
	dir, err := os.MkdirTemp(r.host.Path(bootDir), ".new-")
	if err != nil {
		return err
	}

	r.built = filepath.Join(bootDir, filepath.Base(dir), "initramfs")
	name, option := "dracut", "--quiet"
	if r.fromInitramfsTools() {
		name, option = "mkinitramfs", "-o"
	}
	if r.host.Program(name) == "" {
		return fmt.Errorf("%w: %s is not installed; Weir supports initramfs-tools and dracut", host.ErrUnsupported, name)
	}

	cmd := exec.CommandContext(ctx, r.host.Program(name), option, r.host.Path(r.built), r.Release)
	cmd.Env = append(os.Environ(), "LC_ALL=C") // for failureText
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, 10*time.Second
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGTERM) } // lets it delete its temporary files

	out, err := cmd.CombinedOutput()
	if err == nil && failureText.Match(out) {
		err = errors.New("a step has failed")
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out[max(len(out)-2000, 0):])))
	}
	return nil
}

var (
	// failureText matches problems after which a generator succeeds, although files in the image
	// are truncated or incomplete.
	failureText = regexp.MustCompile(`No space left on device|Input/output error|cryptsetup: (ERROR|WARNING: target .* not found)`)
	// essential matches the files on which a boot can depend. Libraries and firmware change their
	// names with their versions.
	essential = regexp.MustCompile(`^(init$|s?bin/|scripts/|cryptroot/|(var/)?lib/dracut/hooks/|etc/(crypttab$|cmdline\.d/|mdadm|multipath))|\.(rules|key)$`)
)

// lostParts returns the drivers and essential files that only the old image has.
func lostParts(old, built host.Listing) (lost []string) {
	for module := range old.Modules {
		if !built.Modules[module] {
			lost = append(lost, module+".ko")
		}
	}

	for _, path := range old.Files {
		if essential.MatchString(path) && !slices.Contains(built.Files, path) {
			lost = append(lost, path)
		}
	}

	slices.Sort(lost)
	return lost
}

// install puts the new image in the place of the old one.
func (r *rebuild) install() error {
	h := r.host
	if err := keepOriginal(h, r.Path, r.built); err != nil {
		return err
	}
	if err := syncBoot(h); err != nil {
		return err
	}

	now, err := os.Stat(h.Path(r.Path))
	if err != nil || now.Size() != r.oldInfo.Size() || !now.ModTime().Equal(r.oldInfo.ModTime()) {
		return fmt.Errorf("%w: another program has changed the file meanwhile", api.ErrConflict)
	}
	if err := durable.Rename(h.Path(r.built), h.Path(r.Path)); err != nil {
		return err
	}
	return syncBoot(h)
}
