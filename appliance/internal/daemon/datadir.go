package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/nbd/client"
)

// LockDataDir makes the data folder and keeps other processes out of it until the returned file is closed.
func LockDataDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data folder: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data folder: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		err = errors.Join(fmt.Errorf("%w: data folder %s is in use by another weir: %w", api.ErrConflict, dir, err), f.Close())
		return nil, api.Advise(err, "stop that one first, or give another --data")
	}
	return f, nil
}

// The names that role all gives its two parts.
const (
	LocalNode    = "local"
	LocalGateway = "gateway"
)

// OwnCertificates returns the certificates of role all, which are made at the first start: an authority of its own,
// one node and one gateway.
func OwnCertificates(dir string, now time.Time) (node, gateway *certs.Loaded, err error) {
	ca := filepath.Join(dir, "ca")
	a, err := certs.OpenAuthority(ca)
	if errors.Is(err, os.ErrNotExist) {
		a, err = newOwnAuthority(dir, ca, now, err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("own certificates: %w", err)
	}
	if node, err = ownCertificate(a, filepath.Join(dir, "node"), certs.Node, LocalNode, now); err != nil {
		return nil, nil, err
	}
	gateway, err = ownCertificate(a, filepath.Join(dir, "gateway"), certs.Gateway, LocalGateway, now)
	return node, gateway, err
}

// newOwnAuthority makes the authority in ca, of which something is missing. When it has issued nothing yet, a first start was cut
// off, and what that left goes; else one that is there in part is left alone.
func newOwnAuthority(dir, ca string, now time.Time, missing error) (*certs.Authority, error) {
	if issued, err := Exists(filepath.Join(dir, "node")); err != nil {
		return nil, err
	} else if !issued {
		if err := os.RemoveAll(ca); err != nil {
			return nil, err
		}
	}
	a, err := certs.NewAuthority(ca, now)
	if errors.Is(err, os.ErrExist) {
		return nil, missing
	}
	return a, err
}

// renewBefore is how long before its end a certificate of our own authority is made anew.
const renewBefore = 60 * 24 * time.Hour

// ownCertificate loads a certificate of our own authority, renews it near its end, and issues it when it is missing or unfinished.
func ownCertificate(a *certs.Authority, dir string, role certs.Role, name string, now time.Time) (*certs.Loaded, error) {
	l, err := certs.Load(dir, now.Add(renewBefore))
	if err == nil {
		return l, nil
	}
	if _, err := a.RenewIn(dir, now); err == nil { // the cluster knows it by its key
		if l, err := certs.Load(dir, now); err == nil {
			return l, nil
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("own certificates: %w", err)
	}
	if _, err := a.Issue(dir, role, name, now); err != nil {
		return nil, fmt.Errorf("own certificates: %w", err)
	}
	return certs.Load(dir, now)
}

// Exists reports whether there is something at path.
func Exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// AdminDir holds what the admin port keeps, below the data folder.
const AdminDir = "admin"

// CertsDir is where the certificates of a daemon are.
func CertsDir(cfg config.Config) string {
	if cfg.Certs != "" {
		return cfg.Certs
	}
	return filepath.Join(cfg.Data, "certs")
}

// HasOwnCertificates reports whether dir holds the certificates that weir up makes for itself.
func HasOwnCertificates(dir string) bool {
	own, _ := Exists(filepath.Join(dir, LocalGateway))
	joined, _ := Exists(filepath.Join(dir, "node.crt"))
	return own && !joined
}

// CheckDisk refuses what can not be meant, and gives one file one name, so that no two disks claim it: paths become
// absolute and clean, and those of files of this machine free of symbolic links. Devices keep names such as
// /dev/disk/by-id/X, which outlive a restart of the machine.
func CheckDisk(d *config.Disk, here bool) error {
	if d.Policy == "" {
		d.Policy = config.DiskPolicies[0]
	}
	switch {
	case !slices.Contains(config.DiskKinds, d.Kind):
		return fmt.Errorf("kind %q is none of %s", d.Kind, strings.Join(config.DiskKinds, ", "))
	case !slices.Contains(config.DiskPolicies, d.Policy):
		return fmt.Errorf("policy %q is none of %s", d.Policy, strings.Join(config.DiskPolicies, ", "))
	case d.Place == "":
		return errors.New("no place")
	case d.Kind == "nbd":
		_, err := client.ParseURI(d.Place)
		return err
	case !here && !filepath.IsAbs(d.Place):
		return fmt.Errorf("place %q at another machine must be an absolute path", d.Place)
	}
	abs, err := filepath.Abs(d.Place)
	if here && d.Kind == "raw" {
		abs = ResolveLinks(abs)
	}
	d.Place = abs
	return err
}

// CheckOutsideData refuses a place of this machine that lies inside the data folder.
func (s *Process) CheckOutsideData(d config.Disk) error {
	place, err := filepath.Abs(d.Place)
	if err != nil {
		return fmt.Errorf("place of a disk: %w", err)
	}
	data, err := filepath.Abs(s.Config.Data)
	if err != nil {
		return fmt.Errorf("data folder: %w", err)
	}
	if rel, err := filepath.Rel(ResolveLinks(data), ResolveLinks(place)); err == nil && filepath.IsLocal(rel) {
		return api.Advise(fmt.Errorf("%w: disk %s lies inside the data folder %s", api.ErrInvalid, place, data), "put it elsewhere")
	}
	return nil
}

// ResolveLinks follows the symbolic links of path as far as it exists.
func ResolveLinks(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	dir, name := filepath.Split(path)
	if dir = filepath.Clean(dir); dir == path {
		return path
	}
	return filepath.Join(ResolveLinks(dir), name)
}

// CheckImage refuses images that this process uses for something else.
func (s *Process) CheckImage(path string) error {
	if path == "" {
		return nil
	}
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%w: image %q: an absolute path is wanted", api.ErrInvalid, path)
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("%w: image: %w", api.ErrInvalid, err)
	}
	data, err := filepath.EvalSymlinks(s.Config.Data)
	if err != nil {
		return err
	}
	if rel, err := filepath.Rel(data, real); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
		return fmt.Errorf("%w: image %s lies in the data folder", api.ErrInvalid, path)
	}
	return nil
}

const ownerOnlyMask = 0o077

// startMask is the umask that KeepFilesPrivate has replaced.
var startMask = ownerOnlyMask

// KeepFilesPrivate makes all files and folders that the process makes from now on its user's alone, also those of libraries that
// leave the mode to the umask. A daemon calls it once, before anything else.
func KeepFilesPrivate() { startMask = syscall.Umask(ownerOnlyMask) }

// HookCommand runs a hook with the umask that the daemon was started with: what it makes may be meant for others, such as a
// hypervisor. Only a shell can set that for one child; without one the hook has the daemon's.
func HookCommand(ctx context.Context, path string) *exec.Cmd {
	const shell = "/bin/sh"
	_, noShell := exec.LookPath(shell)
	_, noProgram := exec.LookPath(path)
	if startMask == ownerOnlyMask || noShell != nil || noProgram != nil {
		return exec.CommandContext(ctx, path)
	}
	return exec.CommandContext(ctx, shell, "-c", fmt.Sprintf(`umask %03o && exec "$0"`, startMask), path)
}
