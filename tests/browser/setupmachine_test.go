package browser

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/welcome"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var errNoPower = errors.New("the power is off")

// setupMachine is an appliance without a VM. Its set-up server, mkfs and daemons are real. Its
// disks are files, its file system is a directory, and it takes the place of systemd.
type setupMachine struct {
	*firstboot.Machine
	t           *testing.T
	code        string
	stopWelcome context.CancelFunc
	serving     sync.WaitGroup

	mu        sync.Mutex
	daemons   map[string]*harness.Daemon // by unit
	addresses []string
	steps     int // commands and joins since the boot
	cutAfter  int // the power fails after this step; 0: never
}

// newSetupMachine boots an appliance with the empty disks sdb and sdc.
func newSetupMachine(t *testing.T) *setupMachine {
	testenv.Need(t, "mkfs.ext4")
	port := func() string {
		_, port, _ := net.SplitHostPort(testenv.Address(t))
		return port
	}

	root := t.TempDir()
	m := &setupMachine{t: t, daemons: map[string]*harness.Daemon{}, stopWelcome: func() {}}
	m.Machine = &firstboot.Machine{
		Root:  root,
		Dev:   root + "/dev",
		Sys:   root + "/sys",
		Say:   t.Logf,
		Ports: firstboot.Ports{Admin: port(), StandbyGatewayAdmin: port(), Node: port(), NBD: port(), ISCSI: port()},
		Own:   func(string) error { return nil },
		Run: func(ctx context.Context, args ...string) error {
			return m.step(func() error { return m.run(ctx, args) })
		},
		Output: func(_ context.Context, unit string) string {
			text, _ := os.ReadFile(filepath.Join(root, unit))
			return string(text)
		},
		Addresses: func(string) []string {
			m.mu.Lock()
			defer m.mu.Unlock()
			return slices.Clone(m.addresses)
		},
	}

	for _, name := range []string{"sdb", "sdc"} {
		m.must(errors.Join(m.write("sys/block/"+name+"/ro", "0"), m.write("sys/class/block/"+name+"/size", fmt.Sprint(256<<20/512)),
			m.write("dev/"+name, ""), os.Truncate(filepath.Join(m.Dev, name), 256<<20)))
	}

	m.must(errors.Join(m.write("sys/class/net/eth0/device", ""), m.write("sys/class/net/eth0/address", "52:54:00:12:34:56")))
	t.Cleanup(m.powerOff)
	m.reboot()
	return m
}

func (m *setupMachine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *setupMachine) write(path, text string) error {
	return service.WriteFile(filepath.Join(m.Root, path), 0o600, []byte(text))
}

func (m *setupMachine) step(do func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.steps++
	switch {
	case m.cutAfter == 0 || m.steps < m.cutAfter:
		return do()
	case m.steps == m.cutAfter:
		defer m.killDaemons()
		return errors.Join(do(), errNoPower)
	}
	return errNoPower
}

func (m *setupMachine) run(ctx context.Context, args []string) error {
	switch args[0] {
	case "mkfs.ext4":
		return service.Run(ctx, args...)
	case "mount":
		return m.write("proc/self/mounts", strings.Join(args[3:], " "))
	case "systemctl":
		return m.systemctl(ctx, args[1], args[len(args)-1])
	case "ip":
		ip, _, _ := strings.Cut(args[3], "/")
		m.addresses = slices.DeleteFunc(m.addresses, func(a string) bool { return a == ip })
		if args[1] == "address" && args[2] == "replace" {
			m.addresses = append(m.addresses, ip)
		}
	}

	return nil
}

func (m *setupMachine) systemctl(ctx context.Context, verb, unit string) (err error) {
	if !strings.HasPrefix(unit, "weir-") {
		return nil
	}

	running := m.daemons[unit]
	if running != nil && (verb == "stop" || verb == "restart") {
		err = running.Stop()
		delete(m.daemons, unit)
	}

	if err != nil || m.daemons[unit] != nil || verb == "stop" || unit == firstboot.WelcomeUnit {
		return err
	}
	if verb == "is-active" {
		return errors.New("inactive")
	}

	role := strings.TrimSuffix(strings.TrimPrefix(unit, "weir-"), ".service")
	args := []string{role, "--config", filepath.Join(m.Root, service.Role(role).ConfigFile())}
	running, err = harness.Spec{
		Binary: weirBinary,
		Args:   args,
		Data:   m.DataDir(role),
		Log:    filepath.Join(m.Root, unit),
	}.Start(ctx)
	if err == nil {
		m.daemons[unit] = running
	}
	return err
}

func (m *setupMachine) powerOff() {
	m.stopWelcome()
	m.serving.Wait()
	m.killDaemons()
}

func (m *setupMachine) killDaemons() {
	for _, d := range m.daemons {
		_ = d.Kill()
	}
	clear(m.daemons)
}

func (m *setupMachine) reboot() {
	m.powerOff()
	m.cutAfter = 0
	m.addresses = []string{"127.0.0.1"}

	for _, volatile := range []string{"etc", "run", "proc"} {
		m.must(os.RemoveAll(filepath.Join(m.Root, volatile)))
	}

	roles, err := m.SetupOrAsk(m.t.Context())
	m.must(err)
	slices.Reverse(roles) // they start one after another here, so the node must be the first
	m.must(m.Start(m.t.Context(), roles))
	m.steps = 0

	if len(roles) == 0 {
		m.serve()
	}
}

// repeatSetup does what the menu's entry does.
func (m *setupMachine) repeatSetup() {
	m.serving.Wait()
	m.must(m.Reopen(m.t.Context()))
	m.serve()
}

// serve starts the set-up server, and reads its code from the screen.
func (m *setupMachine) serve() {
	ctx, cancel := context.WithCancel(m.t.Context())
	m.stopWelcome = cancel

	join := func(ctx context.Context, dir, token, name string, via []string) error {
		return m.step(func() error {
			_, _, err := appliance.Join(ctx, dir, token, name, via)
			return err
		})
	}

	m.serving.Go(func() {
		if err := welcome.Serve(ctx, m.Machine, join); err != nil && !errors.Is(err, errNoPower) {
			m.t.Error(err)
		}
	})

	testenv.Until(m.t, "the screen shows a link", func() bool { return len(m.Status(ctx).SetupLinks) > 0 })
	_, m.code, _ = strings.Cut(m.Status(ctx).SetupLinks[0], "token=")
}

func (m *setupMachine) base() string { return "https://127.0.0.1:" + m.Ports.Admin }
