package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/cpu"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/target/shell"
)

const (
	filesWanted = 65536 // open files
	filesMin    = 4096
)

// kernel checks the kernel's version. Netlink attach with reconnect and reliable fdatasync errors
// need Linux 4.16, and Weir is tested with 5.4 and later.
func (r *report) kernel() {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		r.add("kernel", Warning, "", "it does not report its version: %v", err)
		return
	}

	release := unix.ByteSliceToString(u.Release[:])
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil || major > 5 || major == 5 && minor >= 4 {
		r.add("kernel", OK, "", "Linux %s", release)
		return
	}

	r.add("kernel", Warning, "use Linux 5.4 or newer", "Linux %s is older than what Weir is tested with", release)
}

// hasAESInstructions reports whether the processor accelerates AES and carry-less multiplication,
// which every block hash uses.
func hasAESInstructions() bool {
	x86 := cpu.X86.HasAES && cpu.X86.HasPCLMULQDQ
	arm := cpu.ARM64.HasAES && cpu.ARM64.HasPMULL
	return x86 || arm || cpu.PPC64.IsPOWER8 || cpu.S390X.HasGHASH
}

// processor reports only a processor that lacks those instructions.
func (r *report) processor(accelerated bool) {
	if !accelerated {
		r.add("processor", Warning, "in a VM, choose a processor type with these instructions, such as that of the host",
			"it has no instructions for AES and carry-less multiplication, so hashing blocks is many times slower")
	}
}

func (r *report) limits() {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		r.add("limits", Warning, "", "open files: %v", err)
		return
	}
	r.files(l.Max) // the Go runtime raises the soft limit to the hard one
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &l); err == nil {
		r.add("limits", OK, "", "locked memory: %s (Weir locks none)", limit(l.Cur))
	}
}

func (r *report) files(most uint64) {
	const action = "LimitNOFILE=65536 in the service, or ulimit -n 65536"
	switch {
	case most < filesMin:
		r.add("limits", Error, action, "%s open files are allowed: too few for connections, segments and packs", limit(most))
	case most < filesWanted:
		r.add("limits", Warning, action, "%s open files are allowed, %d are enough for 1,000 connections", limit(most), filesWanted)
	default:
		r.add("limits", OK, "", "%s open files are allowed", limit(most))
	}
}

func limit(n uint64) string {
	if n == unix.RLIM_INFINITY {
		return "unlimited"
	}
	return fmt.Sprint(n)
}

// modules checks for the kernel modules that are needed only to attach volumes locally.
func (r *report) modules() {
	for _, m := range []struct{ name, what string }{{"nbd", "weir volume attach"}, {"iscsi_tcp", "open-iscsi"}} {
		if _, err := os.Stat("/sys/module/" + m.name); err == nil {
			r.add("modules", OK, "", "%s is there", m.name)
			continue
		}
		r.add("modules", Note, fmt.Sprintf("modprobe %s, if volumes are to be attached on this machine with %s", m.name, m.what), "%s is not loaded", m.name)
	}
}

// ports reports which of the daemon's listen addresses another program is using.
func (r *report) ports(c config.Config) {
	if err := c.LoopbackNames(context.Background()); err != nil {
		r.add("ports", Warning, "restart the node after the change", "%v", err)
	}

	var own []string // the addresses of the running daemon
	if c.Data != "" {
		if d, err := runfile.InDir(c.Data); err == nil {
			a := d.Addresses
			own = strings.Split(strings.Join([]string{a.Admin, a.NBD, a.ISCSI, a.Provider, a.NBDListeners, a.ISCSIListeners}, ","), ",")
		}
	}
	isOwn := func(address string) bool {
		return slices.ContainsFunc(own, func(other string) bool { return overlap(address, other) })
	}

	for _, p := range []struct{ name, setting string }{{"admin", c.Admin}, {"nbd", c.NBD}, {"iscsi", c.ISCSI}, {"listen", c.Listen}} {
		list, err := config.ParseListeners(p.setting)
		if err != nil {
			r.add("ports", Error, "correct it in the configuration", "%s: %v", p.name, err)
		}
		for _, l := range list {
			if l.Network == "tcp" {
				r.port(p.name, l.Address, isOwn(l.Address) || (p.name == "listen" && isOwn(c.Advertise)))
			}
		}
	}
}

// overlap reports whether a listener at one TCP address occupies the other one.
func overlap(a, b string) bool {
	_, portA, _ := net.SplitHostPort(a)
	_, portB, _ := net.SplitHostPort(b)
	sharesHost := a == b || config.Wildcard(a) || config.Wildcard(b)
	return portA != "" && portA == portB && sharesHost
}

func (r *report) port(name, addr string, ours bool) {
	l, err := net.Listen("tcp", addr)
	switch {
	case err == nil:
		_ = l.Close()
		r.add("ports", OK, "", "%s: %s is free", name, addr)
	case ours:
		r.add("ports", OK, "", "%s: %s is in use by the running daemon", name, addr)
	case errors.Is(err, syscall.EADDRINUSE):
		r.add("ports", Warning, fmt.Sprintf("if that is not Weir, stop it, or give another address with --%s", name), "%s: %s is in use by another program", name, addr)
	default:
		r.add("ports", Error, fmt.Sprintf("give an address of this machine with --%s", name), "%s: %v", name, err)
	}
}

// permissions checks the owner and mode of the data directory, and the modes of the secret files in
// it.
func (r *report) permissions(dir string) {
	st, err := os.Stat(dir)
	if err != nil {
		r.add("permissions", Note, "weir creates it at the first start", "%s: %v", dir, err)
		return
	}

	others := os.FileMode(0o077)
	if account, err := service.LookupUser(); err == nil && int(st.Sys().(*syscall.Stat_t).Gid) == account.GID {
		others = 0o027 // the units let the service's own group read the directory
	}

	if st.Mode().Perm()&others != 0 {
		r.add("permissions", Warning, "chmod 700 "+shell.Word(dir), "%s can be used by others (mode %04o)", dir, st.Mode().Perm())
	} else {
		r.add("permissions", OK, "", "%s is accessible only to its owner", dir)
	}

	if s, ok := st.Sys().(*syscall.Stat_t); ok && int(s.Uid) != os.Geteuid() && os.Geteuid() != 0 {
		r.add("permissions", Error, "run Weir as the user that owns it, or change its owner", "%s belongs to user %d, this is user %d", dir, s.Uid, os.Geteuid())
	}

	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || !secret(path) {
			return nil
		}
		if i, err := d.Info(); err == nil && i.Mode().Perm()&0o077 != 0 {
			r.add("permissions", Error, "chmod 600 "+shell.Word(path), "%s can be read by others (mode %04o)", path, i.Mode().Perm())
		}
		return nil
	})
}

// secret reports whether a file in the data directory must be accessible only to its owner.
func secret(path string) bool {
	name := filepath.Base(path)
	return strings.HasSuffix(name, ".key") || name == "key" || name == "token" || name == "rules.json"
}
