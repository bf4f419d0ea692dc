package appliance

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/nbd/client"
)

// checkDisk refuses what can not be meant, and gives one file one name, so that no two disks claim it: paths become
// absolute and clean, and those of files of this machine free of symbolic links. Devices keep names such as
// /dev/disk/by-id/X, which outlive a restart of the machine.
func checkDisk(d *config.Disk, here bool) error {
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
		abs = resolved(abs)
	}
	d.Place = abs
	return err
}

// checkPlace refuses the volume itself, and a place inside the data folder. Places at other machines are theirs to judge.
func (s *standbyDisks) checkPlace(d config.Disk) error {
	frontends := strings.Split(cmp.Or(s.proc.Addresses().NBDListeners, s.proc.cfg.NBD), ",") // disks of the configuration come before the frontends are open
	if d.Kind == "nbd" && slices.ContainsFunc(frontends, func(own string) bool { return ownExport(d, strings.TrimSpace(own)) }) {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself, and would be overwritten with what it had before", api.ErrInvalid, d.Place, d.Volume),
			"name an export of another server")
	}
	if s.proc.role != api.RoleAll || d.Kind == "nbd" {
		return nil
	}
	if v := s.groups.volumeAt(d); v != "" {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself", api.ErrInvalid, d.Place, v), "name another file")
	}
	return s.proc.outsideData(d)
}

// volumeAt is the volume whose own content a place of this machine is, as after the way back from a cutover; "" if there is none.
func (s *groupSet) volumeAt(d config.Disk) string {
	if s.proc.role != api.RoleAll || d.Kind == "nbd" {
		return ""
	}
	there, err := os.Stat(d.Place)
	if err != nil {
		return ""
	}
	for _, v := range s.volumes() {
		if own, err := os.Stat(v.Image()); err == nil && os.SameFile(own, there) {
			return v.Name()
		}
	}
	return ""
}

// ownExport reports whether a disk is the volume that it is to follow, at the frontend that listens on own, HOST:PORT.
func ownExport(d config.Disk, own string) bool {
	u, err := url.Parse(d.Place)
	host, port, ownErr := net.SplitHostPort(own)
	if err != nil || ownErr != nil || strings.TrimPrefix(u.Path, "/") != d.Volume || cmp.Or(u.Port(), nbdPort) != port {
		return false
	}
	at, asked := net.ParseIP(host), net.ParseIP(u.Hostname())
	here := u.Hostname() == "localhost" || asked != nil && asked.IsLoopback()
	return u.Hostname() == host || at != nil && (here && at.IsLoopback() || at.IsUnspecified() && (here || ownAddress(asked)))
}

// ownAddress reports whether an interface of this machine has an address.
func ownAddress(ip net.IP) bool {
	all, _ := net.InterfaceAddrs() // without a list only loopback is known to be here
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// nbdPort is where NBD servers listen unless a URI says otherwise.
const nbdPort = "10809"

// outsideData refuses a place of this machine that lies inside the data folder.
func (s *process) outsideData(d config.Disk) error {
	place, err := filepath.Abs(d.Place)
	if err != nil {
		return fmt.Errorf("place of a disk: %w", err)
	}
	data, err := filepath.Abs(s.cfg.Data)
	if err != nil {
		return fmt.Errorf("data folder: %w", err)
	}
	if rel, err := filepath.Rel(resolved(data), resolved(place)); err == nil && filepath.IsLocal(rel) {
		return api.Advise(fmt.Errorf("%w: disk %s lies inside the data folder %s", api.ErrInvalid, place, data), "put it elsewhere")
	}
	return nil
}

// resolved follows the symbolic links of path as far as it exists.
func resolved(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	dir, name := filepath.Split(path)
	if dir = filepath.Clean(dir); dir == path {
		return path
	}
	return filepath.Join(resolved(dir), name)
}
