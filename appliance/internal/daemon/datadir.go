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

// LockDataDir creates the data directory, and locks it against other processes until the returned
// file is closed.
func LockDataDir(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}

	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		err = errors.Join(fmt.Errorf("%w: data directory %s is in use by another weir: %w", api.ErrConflict, dir, err), f.Close())
		return nil, api.Advise(err, "stop that process first, or give another --data")
	}

	return f, nil
}

// The certificate names of the node and the gateway in role all.
const (
	LocalNode    = "local"
	LocalGateway = "gateway"
)

// OwnCertificates returns the certificates of role all. At the first start it creates an authority,
// a node certificate and a gateway certificate, with dates that stay valid if the clock is
// corrected later.
func OwnCertificates(dir string, now time.Time) (node, gateway *certs.Loaded, err error) {
	ca := filepath.Join(dir, "ca")
	a, err := certs.OpenAuthority(ca)
	first := errors.Is(err, os.ErrNotExist)
	if hasCert, _ := Exists(filepath.Join(ca, "ca.crt")); first && hasCert { // without the key, the certificates work until they expire
		if node, gateway, err := loadOwnCertificates(dir, now); err == nil {
			return node, gateway, nil
		}
	}

	if first {
		a, err = newOwnAuthority(dir, ca, now, err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("own certificates: %w", err)
	}
	if node, err = ownCertificate(a, filepath.Join(dir, "node"), certs.Node, LocalNode, now); err != nil {
		return nil, nil, err
	}

	gateway, err = ownCertificate(a, filepath.Join(dir, "gateway"), certs.Gateway, LocalGateway, now)
	if err != nil || !first {
		return node, gateway, err
	}
	if err := OwnDirs(dir).Redate(now); err != nil {
		return nil, nil, fmt.Errorf("own certificates: %w", err)
	}
	return OwnCertificates(dir, now)
}

func loadOwnCertificates(dir string, now time.Time) (node, gateway *certs.Loaded, err error) {
	if node, err = certs.Load(filepath.Join(dir, "node"), now); err == nil {
		gateway, err = certs.Load(filepath.Join(dir, "gateway"), now)
	}
	return node, gateway, err
}

// OwnDirs returns the directories below dir that OwnCertificates uses.
func OwnDirs(dir string) certs.Own {
	return certs.Own{Authority: filepath.Join(dir, "ca"), Identities: []string{filepath.Join(dir, "node"), filepath.Join(dir, "gateway")}}
}

// newOwnAuthority creates the authority in ca, where files are missing. If nothing has been issued
// yet, a first start was interrupted, and its leftovers are removed. Otherwise an incomplete
// authority is left untouched.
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
		return nil, fmt.Errorf("%w; the stored data is not affected. Restore the file from a backup of the configuration", missing)
	}
	return a, err
}

// renewBefore is how long before its expiry a certificate of the local authority is renewed.
const renewBefore = 60 * 24 * time.Hour

// ownCertificate loads a certificate of the local authority. It renews one that expires soon, and
// issues one that is missing or incomplete.
func ownCertificate(a *certs.Authority, dir string, role certs.Role, name string, now time.Time) (*certs.Loaded, error) {
	l, err := certs.Load(dir, now.Add(renewBefore))
	if err == nil {
		return l, nil
	}

	if _, err := a.RenewIn(dir, now); err == nil { // renewal keeps the key, by which the cluster identifies the owner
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

// Exists reports whether a file or directory exists at path.
func Exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// AdminDir is the subdirectory of the data directory that holds the admin port's files.
const AdminDir = "admin"

// CertsDir returns the directory that holds a daemon's certificates.
func CertsDir(cfg config.Config) string {
	if cfg.Certs != "" {
		return cfg.Certs
	}
	return filepath.Join(cfg.Data, "certs")
}

// GatewayCertsDir is CertsDir for weir gateway. In the data directory of weir up, a gateway keeps
// the certificate that it had there.
func GatewayCertsDir(cfg config.Config) string {
	dir := CertsDir(cfg)
	if HasOwnCertificates(dir) {
		return filepath.Join(dir, LocalGateway)
	}
	return dir
}

// HasOwnCertificates reports whether dir holds the certificates that weir up creates for itself.
func HasOwnCertificates(dir string) bool {
	own, _ := Exists(filepath.Join(dir, LocalGateway))
	joined, _ := Exists(filepath.Join(dir, "node.crt"))
	return own && !joined
}

// CheckDisk validates a standby disk and normalizes its path, so that two disks cannot claim one
// file under different names. Paths become absolute and clean, and symbolic links to files on this
// machine are resolved. Devices keep names such as /dev/disk/by-id/X, which survive a reboot.
func CheckDisk(d *config.Disk, here bool) error {
	if d.Policy == "" {
		d.Policy = config.DiskPolicies[0]
	}

	switch {
	case !slices.Contains(config.DiskKinds, d.Kind):
		return fmt.Errorf("kind %q must be one of %s", d.Kind, strings.Join(config.DiskKinds, ", "))
	case !slices.Contains(config.DiskPolicies, d.Policy):
		return fmt.Errorf("policy %q must be one of %s", d.Policy, strings.Join(config.DiskPolicies, ", "))
	case d.Place == "":
		return errors.New("no place")
	case d.Kind == "nbd":
		_, err := client.ParseURI(d.Place)
		return err
	case !here && !filepath.IsAbs(d.Place):
		return fmt.Errorf("the path %q on another computer must be absolute", d.Place)
	case hasUnexpandedHome(d.Place):
		return fmt.Errorf("the shell has not replaced the ~ in the path %q; write the full path, or $HOME in place of ~", d.Place)
	}

	abs, err := filepath.Abs(d.Place)
	if here && d.Kind == "raw" {
		abs = ResolveLinks(abs)
	}

	d.Place = abs
	return err
}

// hasUnexpandedHome reports whether a path begins with a ~ that is meant as the home directory. A
// shell replaces it only at the start of a word, and so not in VOLUME:KIND:PLACE.
func hasUnexpandedHome(path string) bool {
	if !strings.HasPrefix(path, "~/") {
		return false
	}
	_, err := os.Stat("~")
	return err != nil
}

// CheckOutsideData refuses a local disk path that is inside the data directory.
func (s *Process) CheckOutsideData(d config.Disk) error {
	place, err := filepath.Abs(d.Place)
	if err != nil {
		return fmt.Errorf("place of a disk: %w", err)
	}

	data, err := filepath.Abs(s.Config.Data)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if rel, err := filepath.Rel(ResolveLinks(data), ResolveLinks(place)); err == nil && filepath.IsLocal(rel) {
		return api.Advise(fmt.Errorf("%w: disk %s is inside the data directory %s", api.ErrInvalid, place, data), "put it elsewhere")
	}
	return nil
}

// ResolveLinks resolves the symbolic links in the part of path that exists.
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

// CheckImage refuses an image path that is relative, missing, or inside the data directory.
func (s *Process) CheckImage(path string) error {
	if path == "" {
		return nil
	}
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%w: image %q: the path must be absolute", api.ErrInvalid, path)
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
		return fmt.Errorf("%w: image %s is inside the data directory", api.ErrInvalid, path)
	}
	return nil
}

const ownerOnlyMask = 0o077

// startMask is the umask that KeepFilesPrivate has replaced.
var startMask = ownerOnlyMask

// KeepFilesPrivate restricts all files and directories that the process creates from now on to
// their owner, including those of libraries that rely on the umask. A daemon calls it once, before
// anything else.
func KeepFilesPrivate() { startMask = syscall.Umask(ownerOnlyMask) }

// HookCommand returns a command that runs a hook with the daemon's original umask, because the
// hook's files may be meant for another user, such as a hypervisor. Setting the umask of one child
// takes a shell; without one, the hook inherits the daemon's current umask.
func HookCommand(ctx context.Context, path string) *exec.Cmd {
	const shell = "/bin/sh"
	_, noShell := exec.LookPath(shell)
	_, noProgram := exec.LookPath(path)
	if startMask == ownerOnlyMask || noShell != nil || noProgram != nil {
		return exec.CommandContext(ctx, path)
	}
	return exec.CommandContext(ctx, shell, "-c", fmt.Sprintf(`umask %03o && exec "$0"`, startMask), path)
}
