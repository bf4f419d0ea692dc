package virt

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
)

// SystemURI is the URI of the host's system-wide QEMU driver.
const SystemURI = "qemu:///system"

// Address is a parsed libvirt URI.
type Address struct {
	// Name is the URI that the daemon receives: qemu:///system or qemu:///session.
	Name string
	// Socket is the path of the daemon's Unix socket. If it is empty, libvirt's standard paths are
	// used.
	Socket string
}

// ParseURI accepts qemu:///system, qemu:///session, their qemu+unix forms, and the parameter
// socket=PATH.
func ParseURI(uri string) (Address, error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "qemu" && u.Scheme != "qemu+unix" || u.Host != "" || u.User != nil || u.Path != "/system" && u.Path != "/session" {
		return Address{}, fmt.Errorf("%q is not the URI of a libvirt daemon on this host: use qemu:///system, qemu:///session or qemu+unix:///system?socket=PATH", uri)
	}

	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Address{}, fmt.Errorf("libvirt URI %q: %w", uri, err)
	}

	for key, values := range query {
		if key != "socket" || len(values) != 1 || !filepath.IsAbs(values[0]) {
			return Address{}, fmt.Errorf("libvirt URI %q: the only supported parameter is socket, with an absolute path", uri)
		}
	}

	return Address{Name: "qemu://" + u.Path, Socket: query.Get("socket")}, nil
}

// socket returns the path to dial. The socket of the modular QEMU daemon takes precedence, as in
// libvirt's own client.
func (a Address) socket() string {
	if a.Socket != "" {
		return a.Socket
	}

	dir := "/run"
	if a.Name != SystemURI {
		if dir = os.Getenv("XDG_RUNTIME_DIR"); dir == "" {
			dir, _ = os.UserCacheDir()
		}
	}

	modular := filepath.Join(dir, "libvirt", "virtqemud-sock")
	if _, err := os.Stat(modular); err == nil {
		return modular
	}
	return filepath.Join(dir, "libvirt", "libvirt-sock")
}
