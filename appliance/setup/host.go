package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/setup/service"
)

// HasLibvirt reports whether a libvirt daemon is installed or running.
func HasLibvirt() bool {
	paths := []string{"/usr/sbin/libvirtd", "/usr/sbin/virtqemud", "/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock"}
	return slices.ContainsFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

// qemuAccount asks libvirt for the account under which it runs QEMU.
func qemuAccount(ctx context.Context) (a service.Account, err error) {
	var caps libvirtxml.Caps
	err = virt.Call(ctx, virt.SystemURI, func(l *libvirt.Libvirt) error {
		text, err := l.ConnectGetCapabilities()
		if err != nil {
			return err
		}
		return caps.Unmarshal(text)
	})

	for _, model := range caps.Host.SecModel {
		if model.Name == "dac" && len(model.Labels) > 0 {
			_, err = fmt.Sscanf(model.Labels[0].Value, "+%d:+%d", &a.UID, &a.GID)
			return a, err
		}
	}

	return a, cmp.Or(err, errors.New("libvirt does not say which user runs QEMU"))
}

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// chooseName returns the name in an existing certificate, or the wanted one, or the host name
// without its domain.
func chooseName(wanted string, existing *certs.Loaded) (string, error) {
	if existing != nil {
		if wanted != "" && wanted != existing.Identity.Name {
			return "", fmt.Errorf("%w: this computer has joined its cluster as %s, and cannot be renamed", api.ErrConflict, existing.Identity.Name)
		}
		return existing.Identity.Name, nil
	}

	host, _ := os.Hostname() // an empty name is refused below
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	name := cmp.Or(wanted, host)
	if !hostName.MatchString(name) || len(name) > 63 {
		return "", api.Advise(fmt.Errorf("%w: %q cannot be the name of a gateway", api.ErrInvalid, name), "give --name with up to 63 lowercase letters, digits and dashes")
	}
	return name, nil
}

// withPort adds the node's default port to an address that has none.
func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), nodePort)
}

// checkAddress accepts "", HOST and HOST:PORT.
func checkAddress(address string) error {
	host, port, _ := net.SplitHostPort(withPort(address))
	number, badPort := strconv.ParseUint(port, 10, 16)
	ip, notIP := netip.ParseAddr(host)
	if address != "" && (badPort != nil || number == 0 || ip.IsUnspecified() || notIP != nil && !hostName.MatchString(strings.ToLower(host))) {
		return fmt.Errorf("%w: --address %q is not a HOST or HOST:PORT to which another computer can connect", api.ErrInvalid, address)
	}
	return nil
}

func ownerOf(path string) (service.Account, os.FileMode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return service.Account{}, 0, err
	}
	st := info.Sys().(*syscall.Stat_t)
	return service.Account{UID: int(st.Uid), GID: int(st.Gid)}, info.Mode(), nil
}

// resolveLinks resolves the symbolic links in the part of an absolute path that exists.
func resolveLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return filepath.Join(resolveLinks(filepath.Dir(path)), filepath.Base(path))
}

// plainPath matches the paths that have no special meaning for systemd or AppArmor.
var plainPath = regexp.MustCompile(`^(/[\w.+-]+)+$`)

// unusable lists the directories that the sandbox hides or protects, that QEMU cannot enter, or
// that a reboot empties.
var unusable = []string{"/boot", "/dev", "/etc", "/home", "/proc", "/root", "/run", "/sys", "/tmp", "/usr", "/var/lib/weir", "/var/tmp"}

// checkNewDirectory refuses a directory that cannot work, and one with the files of another user,
// which Weir must not take over.
func checkNewDirectory(flag, dir string) error {
	refuse := func(why string) error {
		return api.Advise(fmt.Errorf("%w: the directory %s cannot be used: %s", api.ErrInvalid, dir, why), "nothing was changed; give a new or empty directory with %s", flag)
	}

	if !plainPath.MatchString(dir) {
		return refuse("its path must be absolute, and consist of letters, digits and the characters _.+-")
	}

	for _, parent := range unusable {
		if strings.HasPrefix(resolveLinks(dir)+"/", parent+"/") {
			return refuse("the service and QEMU cannot share files in " + parent)
		}
	}

	account, unknown := service.LookupUser()
	if owner, mode, _ := ownerOf(dir); unknown == nil && mode.IsDir() && owner == account { // as after a purge
		return nil
	}

	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return refuse(err.Error())
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		return refuse("it is not empty")
	}
	return nil
}
