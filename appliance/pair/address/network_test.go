package address

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/testenv"
)

const insideVariable = "WEIR_TEST_OWN_NETWORK"

// inOwnNetwork reports whether the test runs in a network namespace of its own. If not, it runs the
// test again in one.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	if os.Getenv(insideVariable) == t.Name() {
		return true
	}

	testenv.NeedRoot(t, "create network namespaces")
	testenv.Need(t, "ip")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	cmd.Env = append(os.Environ(), insideVariable+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}

	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// machine is a thread in another network namespace. The nil machine is the test's own namespace.
type machine struct {
	thread int
	calls  chan func()
}

func newMachine(t *testing.T) *machine {
	m, started := &machine{calls: make(chan func())}, make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		m.thread = unix.Gettid()
		started <- unix.Unshare(unix.CLONE_NEWNET)
		for call := range m.calls {
			call()
		}
	}()
	t.Cleanup(func() { close(m.calls) })

	if err := <-started; err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *machine) do(call func()) {
	if m == nil {
		call()
		return
	}
	done := make(chan struct{})
	m.calls <- func() { call(); close(done) }
	<-done
}

func (m *machine) ip(t *testing.T, format string, args ...any) string {
	t.Helper()
	var out []byte
	var err error
	m.do(func() {
		out, err = exec.Command("ip", strings.Fields(fmt.Sprintf(format, args...))...).CombinedOutput()
	})
	if err != nil {
		t.Fatalf("ip "+format+": %v: %s", append(args, err, out)...)
	}
	return string(out)
}

// network is an Ethernet segment with a host, a former primary, and the test's own namespace as the
// new primary.
type network struct {
	host, former, own *machine
	subnet            string // followed by the number of a machine
	bits              int
}

const ownMAC = "02:00:00:00:00:02"

func (n *network) addr(number int) string { return fmt.Sprint(n.subnet, number) }

func (n *network) prefix(number int) string { return fmt.Sprint(n.addr(number), "/", n.bits) }

func (n *network) assign(t *testing.T, m *machine, number int) {
	if strings.Contains(n.subnet, ":") {
		m.ip(t, "address add %s dev eth0 nodad", n.prefix(number))
	} else {
		m.ip(t, "address add %s dev eth0", n.prefix(number))
	}
}

// eachFamily runs test for IPv4 and for IPv6, each in a new network.
func eachFamily(t *testing.T, test func(*testing.T, *network)) {
	for name, n := range map[string]*network{"IPv4": {subnet: "192.0.2.", bits: 24}, "IPv6": {subnet: "2001:db8::", bits: 64}} {
		t.Run(name, func(t *testing.T) {
			if !inOwnNetwork(t) {
				return
			}

			n.host, n.former = newMachine(t), newMachine(t)
			n.host.ip(t, "link add eth0 type bridge mcast_snooping 0")
			n.host.ip(t, "link add own master eth0 up type veth peer name eth0 address %s netns %d", ownMAC, os.Getpid())
			n.host.ip(t, "link add former master eth0 up type veth peer name eth0 netns %d", n.former.thread)

			for i, m := range []*machine{n.former, n.own, n.host} {
				m.ip(t, "link set lo up")
				m.ip(t, "link set eth0 up")
				n.assign(t, m, i+1)
			}

			for _, m := range []*machine{n.former, n.own, n.host} {
				testenv.Until(t, "the link is up", func() bool { return strings.Contains(m.ip(t, "link show eth0"), "state UP") })
			}

			if name == "IPv6" { // the kernel sends its own solicitations from the link-local address
				testenv.Until(t, "duplicate address detection is done", func() bool {
					return strings.Contains(n.own.ip(t, "address show eth0 -tentative"), "inet6 fe80:")
				})
			}

			test(t, n)
		})
	}
}

func init() { runtime.LockOSThread() } // keeps the main thread, whose ID is the process ID, in the test's own namespace
