package prepare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/target/shell"
)

// Applied is the result of Apply.
type Applied struct {
	Files   []string    `json:"files"`
	Rebuilt []Rebuilt   `json:"rebuilt,omitempty"`
	Disks   []Disk      `json:"disks"`
	Cards   []host.Card `json:"cards"`
}

// Rebuilt is an initramfs that Apply has replaced.
type Rebuilt struct {
	Path     string `json:"path"`
	Original string `json:"original"`
}

func refuseCopy() error {
	return api.Advise(fmt.Errorf("%w: this machine is a copy of a prepared server, and may not boot or reach its network without the present rules", api.ErrConflict),
		"nothing was changed; once its configuration no longer uses the names in %s, delete that file and repeat the command", rulesFile)
}

// Apply prepares a server that has the given disks. It can be repeated. If an initramfs cannot be
// built, Apply removes the files that it has added, so that they cannot be the reason why the next
// kernel update fails.
func Apply(ctx context.Context, h host.Host, disks []host.Disk, progress io.Writer) (Applied, error) {
	held, err := lock(h)
	if err != nil {
		return Applied{}, err
	}
	defer held.Close()

	if udevadm := h.Program("udevadm"); udevadm != "" {
		_ = exec.CommandContext(ctx, udevadm, "settle", "--timeout=30").Run() // the agent corrects the names that are not final
	}

	s := Inspect(h, disks)
	if s.isCopy {
		return Applied{}, refuseCopy()
	}

	out := Applied{Disks: s.disks, Cards: s.cards}
	var added []string
	abandon := func(err error) (Applied, error) {
		_, removing := removeFiles(h, added)
		return Applied{}, errors.Join(err, removing)
	}

	for _, f := range s.files() {
		if f.program != "" && h.Program(f.program) == "" {
			continue
		}
		created, err := f.write(h)
		if created {
			added = append(added, f.path)
		}
		if err != nil {
			return abandon(err)
		}
		out.Files = append(out.Files, f.path)
	}

	rebuilds, err := planRebuilds(ctx, h)
	if err != nil {
		return abandon(err)
	}

	for _, r := range rebuilds {
		if hazard := h.RebuildHazard(r.Image); hazard != "" {
			return Applied{}, api.WithAdvice(fmt.Errorf("%w: the rules and hooks are installed, but Weir does not rebuild %s, because %s", api.ErrConflict, r.Path, hazard),
				api.Step("the next kernel update completes the preparation; to complete it now, take your usual precautions and run",
					shell.Join(r.usualCommand()...)))
		}
	}

	if err := tidy(h); err != nil {
		return abandon(err)
	}
	defer func() { _ = tidy(h) }() // the next call tries again

	for _, r := range rebuilds {
		fmt.Fprintf(progress, "Rebuilding %s. This can take a few minutes.\n", r.Path)
		if err := r.build(ctx); err != nil {
			return abandon(err)
		}
	}

	for _, r := range rebuilds {
		if err := r.install(); err != nil {
			return Applied{}, api.Advise(fmt.Errorf("replacing %s: %w", r.Path, err), "the server can still boot; repeat this command")
		}
		out.Rebuilt = append(out.Rebuilt, Rebuilt{r.Path, originalOf(r.Path)})
	}

	return out, nil
}

// Refresh updates the rules of a prepared server whose disks or cards have changed, and deletes the
// original initramfs of each kernel that was removed. It never changes an initramfs that is in use.
func (s State) Refresh() error {
	if !s.Installed || s.isCopy || s.stored == s.rules() && len(leftovers(s.host)) == 0 {
		return nil
	}

	held, err := lock(s.host)
	if errors.Is(err, errBusy) {
		return nil
	} else if err != nil {
		return err
	}
	defer held.Close()

	if _, err := os.Stat(s.host.Path(rulesFile)); errors.Is(err, os.ErrNotExist) { // Undo has run since Inspect
		return nil
	}

	_ = tidy(s.host) // /boot may be read-only, and the copy does not depend on it
	_, err = file{path: rulesFile, mode: 0o644, text: s.rules()}.write(s.host)
	return err
}

// Undone is the result of Undo.
type Undone struct {
	Removed  []string `json:"removed,omitempty"`
	Restored []string `json:"restored,omitempty"`
	Kept     []string `json:"kept,omitempty"` // images that still have the rules
}

// Undo removes the preparation, also an interrupted one. It needs no free space, and can be
// repeated.
func Undo(ctx context.Context, h host.Host, disks []host.Disk) (out Undone, err error) {
	held, err := lock(h)
	if err != nil {
		return out, err
	}
	defer held.Close()

	s := Inspect(h, disks)
	if s.isCopy {
		return out, refuseCopy()
	}

	// A machine that runs on virtio may be a copy without its rules, and the original would not
	// find its disks.
	onVirtio := slices.ContainsFunc(disks, func(d host.Disk) bool { return copySerial.MatchString(d.ID) })
	if mounts, err := h.Mounts(); err == nil && host.Position(host.BootDisk(mounts)) >= 0 {
		onVirtio = true
	}

	if !onVirtio {
		if out.Restored, err = restoreOriginals(h); err != nil {
			return out, err
		}
	}

	if err := os.RemoveAll(h.Path(bootDir)); err != nil && exists(h.Path(bootDir)) {
		return out, err
	}

	var paths []string
	for _, f := range s.files() {
		paths = append(paths, f.path)
	}

	if out.Removed, err = removeFiles(h, paths); err != nil {
		return out, err
	}

	for _, image := range h.Images() {
		if l, err := h.List(ctx, image); err == nil && hasRules(l) {
			out.Kept = append(out.Kept, image.Path)
		}
	}

	return out, nil
}

func removeFiles(h host.Host, paths []string) (removed []string, err error) {
	for _, path := range slices.Backward(paths) {
		if !exists(h.Path(path)) {
			continue
		}
		if err := os.Remove(h.Path(path)); err != nil {
			return removed, err
		}
		removed = append(removed, path)
	}
	return removed, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist)
}
