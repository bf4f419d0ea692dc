package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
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
