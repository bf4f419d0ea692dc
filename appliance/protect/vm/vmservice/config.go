package vmservice

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// configOf validates a request. The result lacks the owner and the UUID.
func (s *Service) configOf(in api.VMProtect) (vm.Config, error) {
	c := vm.Config{
		Libvirt:      in.Libvirt,
		QMP:          in.QMP,
		GuestAgent:   in.GuestAgent,
		Freeze:       in.Freeze,
		Scratch:      filepath.Clean(cmp.Or(in.Scratch, s.proc.Config.Scratch, vm.DefaultScratch)),
		ScratchLimit: max(in.ScratchLimit, 0),
	}

	invalid := func(field string, err error) (vm.Config, error) {
		return c, api.At(field, fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}

	switch {
	case in.UUIDs != "" && (in.Name != "" || in.QMP != "" || in.Machine != "" || in.Exclude != "" || in.Adopt):
		return invalid("uuids", errors.New("uuids cannot be combined with name, qmp, machine, exclude or adopt"))
	case in.UUIDs == "" && in.All == (in.Name != ""):
		return invalid("name", errors.New("give either the name of a VM or --all"))
	case in.All && (in.QMP != "" || in.Machine != "" || in.Exclude != ""):
		return invalid("all", errors.New("--all cannot be combined with --qmp, --as or --exclude"))
	case in.Once && !in.All:
		return invalid("once", errors.New("--once needs --all"))
	case in.Standby != nil && !filepath.IsAbs(in.Standby.Directory):
		return invalid("standby", fmt.Errorf("%q is not an absolute path", in.Standby.Directory))
	case in.QMP != "" && in.Libvirt != "":
		return invalid("qmp", errors.New("give either --libvirt or --qmp"))
	case (in.GuestAgent != "") != (in.QMP != "" && in.Freeze):
		return invalid("guest_agent", errors.New("--guest-agent is needed exactly when --qmp is combined with --freeze"))
	case in.Freeze && in.NoFreeze:
		return invalid("no_freeze", errors.New("give either freeze or no_freeze"))
	case in.ScratchLimit != 0 && in.ScratchLimit != api.NoScratchLimit && in.ScratchLimit < vm.ScratchLimitMin:
		return invalid("scratch_limit_bytes", fmt.Errorf("the scratch limit must be at least %d MiB", vm.ScratchLimitMin>>20))
	case len(c.Scratch) > vm.ScratchDirMax:
		return invalid("scratch", fmt.Errorf("the scratch directory holds a socket, so its path may have at most %d bytes", vm.ScratchDirMax))
	}

	if in.Exclude != "" && in.Exclude != api.ExcludeNone {
		c.Exclude = strings.Split(in.Exclude, ",")
	}

	for _, disk := range c.Exclude {
		if disk == "" || strings.ContainsAny(disk, "/ ") {
			return invalid("exclude", fmt.Errorf("%.80q is not the name of a disk, such as vdb", disk))
		}
	}

	var address virt.Address
	if c.QMP == "" {
		var err error
		c.Libvirt = cmp.Or(c.Libvirt, virt.SystemURI)
		if address, err = virt.ParseURI(c.Libvirt); err != nil {
			return invalid("libvirt", err)
		}
	}

	for _, p := range [][2]string{{"libvirt", address.Socket}, {"qmp", c.QMP}, {"guest_agent", c.GuestAgent}, {"scratch", c.Scratch}} {
		if err := s.checkPath(p[1]); err != nil {
			return invalid(p[0], err)
		}
	}

	st, err := os.Stat(c.Scratch)
	if err == nil && !st.IsDir() {
		err = unix.ENOTDIR
	}
	if err == nil {
		err = unix.Access(c.Scratch, unix.R_OK|unix.W_OK|unix.X_OK)
	}
	if err != nil {
		return invalid("scratch", fmt.Errorf("the gateway cannot use the scratch directory %s: %w", c.Scratch, err))
	}
	return c, s.protections.CheckSettings(startOf(in))
}

// keepSettings returns a request with the settings of an earlier one where it leaves them out. The
// result has no value that removes a setting, so it can be stored.
func keepSettings(in, was api.VMProtect) api.VMProtect {
	in.Every = cmp.Or(in.Every, was.Every)
	in.CompareEvery = cmp.Or(in.CompareEvery, was.CompareEvery)
	in.LocalCopy = cmp.Or(in.LocalCopy, was.LocalCopy)
	in.Standby = cmp.Or(in.Standby, was.Standby)
	in.Scratch = cmp.Or(in.Scratch, was.Scratch)
	in.ScratchLimit = max(cmp.Or(in.ScratchLimit, was.ScratchLimit), 0)

	in.Exclude = cmp.Or(in.Exclude, was.Exclude)
	if in.Exclude == api.ExcludeNone {
		in.Exclude = ""
	}

	if was.Freeze && !in.NoFreeze {
		in.Freeze = true
		in.GuestAgent = cmp.Or(in.GuestAgent, was.GuestAgent)
	}
	in.NoFreeze = false
	return in
}

// requestOf returns the settings of a protector. The protection keeps the other settings itself.
func requestOf(c vm.Config) api.VMProtect {
	return api.VMProtect{
		GuestAgent:   c.GuestAgent,
		Freeze:       c.Freeze,
		Scratch:      c.Scratch,
		ScratchLimit: c.ScratchLimit,
		Exclude:      strings.Join(c.Exclude, ","),
	}
}

// startOf returns the gateway's part of a request, without the source.
func startOf(in api.VMProtect) api.ProtectionStart {
	return api.ProtectionStart{
		ProtectionSettings: api.ProtectionSettings{Kind: api.SourceVM, Every: in.Every},
		Reuse:              in.Reuse,
		CompareEvery:       in.CompareEvery,
		LocalCopy:          cmp.Or(in.LocalCopy, api.LocalCopyAuto),
	}
}

// checkPath refuses a path that is relative or inside the data directory. It accepts "".
func (s *Service) checkPath(path string) error {
	if path == "" {
		return nil
	}
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%q is not an absolute path", path)
	}

	data, err := filepath.Abs(s.proc.Config.Data)
	if err != nil {
		return err
	}
	if rel, err := filepath.Rel(daemon.ResolveLinks(data), daemon.ResolveLinks(path)); err == nil && filepath.IsLocal(rel) {
		return fmt.Errorf("%s is inside the gateway's data directory", path)
	}
	return nil
}
