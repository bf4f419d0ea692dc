package access

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process identifies a client on this computer. Its cache ends with it, so it cannot reconnect with
// outdated data afterwards.
type process struct {
	Computer string `json:"computer"` // host name and PID namespace
	Boot     string `json:"boot"`     // the kernel's boot ID
	PID      int    `json:"pid"`
	Start    string `json:"start,omitempty"` // in clock ticks since the boot; empty if /proc hides the process
}

// The prefixes of the names of programs that keep their cache themselves, and of those that connect
// for the kernel or another client.
var (
	hypervisors = []string{"qemu-system", "qemu-kvm", "kvm"}
	cacheOwners = append(slices.Clone(hypervisors), "qemu-io", "qemu-img", "nbdcopy", "fio", "iscsi-")
	relays      = []string{"nbd-client", "iscsid", "weir", "qemu-nbd", "qemu-storage", "nbdkit", "ssh", "stunnel", "socat", "nc", "haproxy", "nginx", "systemd"}
)

// ownsCache reports whether the cache of c ends with its program. Over TCP, any unknown program may
// be a proxy.
func ownsCache(c Client, program string) bool {
	matches := func(prefix string) bool { return strings.HasPrefix(program, prefix) }
	if c.Process > 0 {
		return !slices.ContainsFunc(relays, matches)
	}
	return slices.ContainsFunc(cacheOwners, matches)
}

// thisBoot returns the fields that all running processes share.
var thisBoot = sync.OnceValue(func() process {
	host, _ := os.Hostname() // a value that cannot be read stays empty
	namespace, _ := os.Readlink("/proc/self/ns/pid")
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return process{Computer: host + " " + namespace, Boot: strings.TrimSpace(string(boot))}
})

// processOf returns the process that holds the cache of c, or the zero value if that is not known.
func processOf(c Client) process {
	p := thisBoot()
	p.PID = cmp.Or(c.Process, c.SocketOwner)
	if p.PID == 0 {
		return process{}
	}
	stat := statOf(p.PID)
	if !ownsCache(c, stat.name) {
		return process{}
	}
	p.Start = stat.start
	return p
}

// ended reports whether the process is known to have ended.
func (p process) ended() bool {
	here := thisBoot()
	if p.PID <= 0 || p.Computer != here.Computer {
		return false
	}
	if p.Boot != here.Boot || errors.Is(syscall.Kill(p.PID, 0), syscall.ESRCH) {
		return true
	}
	stat := statOf(p.PID)
	reused := p.Start != "" && stat.start != "" && stat.start != p.Start
	return stat.zombie || reused
}

// startedAfter reports whether the process, which runs on this computer, is known to have started
// after t.
func (p process) startedAfter(t time.Time) bool {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every architecture that Go supports

	ticks, err := strconv.ParseInt(p.Start, 10, 64)
	var sinceBoot unix.Timespec
	if err != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &sinceBoot) != nil {
		return false
	}

	age := time.Duration(sinceBoot.Nano()) - time.Duration(ticks+1)*tick
	return age < time.Since(t)
}

type processStat struct {
	name, start string
	zombie      bool
}

// statOf returns the zero value for a process that is hidden or does not exist. See
// proc_pid_stat(5).
func statOf(pid int) processStat {
	const state, start = 0, 19 // indexes of the fields after the name
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, text, _ := strings.Cut(string(b), "(")
	name, rest, _ := strings.CutLast(text, ")")
	fields := strings.Fields(rest)
	if len(fields) <= start {
		return processStat{}
	}
	return processStat{name: name, start: fields[start], zombie: fields[state] == "Z"}
}
