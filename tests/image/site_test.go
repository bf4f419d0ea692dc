package image

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	built = flag.String("image", "", "the absolute path of the `directory` that make image has filled")
	pause = flag.Bool("pause", false, "after a failed step, keep the VMs running, and repeat the step on request")
)

const (
	// patience bounds each wait. An emulated boot can take minutes on a busy machine.
	patience = 15 * time.Minute
	// pagePatience bounds each wait in the browser.
	pagePatience = 5 * time.Minute
)

// site is an isolated network with a DHCP server, but without a router, a name server or a time
// server.
type site struct {
	t        *testing.T
	network  *harness.Network
	root     string // the source tree
	dir      string
	shots    string // the directory for screenshots
	shot     int    // the number of the last screenshot
	deployed int    // the number of appliances
	font     []byte // see kernelFont
}

// inSite runs test in a new process inside a site. Before that, prepare may download things, and
// put files into the site's directory.
func inSite(t *testing.T, prepare, test func(*site)) {
	const dirVariable = "WEIR_TEST_SITE"
	if *built == "" {
		t.Skip("needs the image of the appliance; run by make test-vm")
	}

	testenv.NeedRoot(t, "create a network")
	testenv.Need(t, "qemu-system-x86_64", "qemu-img", "qemu-io", "nbdkit", "busybox", "ip", "node", "chromium")

	root, err := harness.Root()
	s := &site{
		t:       t,
		network: harness.InHub(),
		root:    root,
		dir:     os.Getenv(dirVariable),
		shots:   filepath.Join(root, "build", "browser", t.Name()),
	}

	s.must(err)

	if s.network == nil {
		s.dir = t.TempDir()
		t.Setenv(dirVariable, s.dir)
		if prepare != nil {
			prepare(s)
		}
		hubtest.Rerun(t, t.Context(), "")
		return
	}

	s.must(os.RemoveAll(s.shots))
	s.must(os.MkdirAll(s.shots, 0o755))
	settings := "interface br0\nstart 10.77.0.100\nend 10.77.0.199\noption subnet 255.255.255.0\n" +
		"lease_file " + s.write("leases", "") + "\npidfile " + s.write("dhcp.pid", "") + "\n"
	dhcp := s.start("busybox", "udhcpd", "-f", "-a", "100", s.write("dhcp.conf", settings))
	defer kill(dhcp)
	test(s)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) run(args ...string) string {
	s.t.Helper()
	out, err := harness.Run(s.t.Context(), args...)
	s.must(err)
	return out
}

// write creates a file in the site's directory, and returns its path.
func (s *site) write(name, content string) string {
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (s *site) start(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.must(cmd.Start())
	return cmd
}

func kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}

func (s *site) nextShot() string {
	s.shot++
	return fmt.Sprintf("%02d", s.shot)
}

// step runs do, which must succeed.
func (s *site) step(name string, do func() error) {
	s.t.Helper()
	began := time.Now()

	for err := do(); err != nil; err = do() {
		if !*pause {
			s.t.Fatalf("%s: %v", name, err)
		}
		marker := s.write("paused", "")
		s.t.Errorf("%s: %v\nTo repeat the step, remove %s", name, err, marker)
		for _, err := os.Stat(marker); err == nil; _, err = os.Stat(marker) {
			time.Sleep(time.Second)
		}
	}

	s.t.Logf("%s (%.0f s)", name, time.Since(began).Seconds())
}

// await is a step that repeats check at an interval until it succeeds.
func (s *site) await(name string, interval time.Duration, check func() error) {
	s.t.Helper()
	s.step(name, func() error {
		for began := time.Now(); ; time.Sleep(interval) {
			if err := check(); err == nil || time.Since(began) > patience {
				return err
			}
		}
	})
}

// facts are the input or the result of a task in the browser.
type facts map[string]string

// browse performs a task of owner.mjs at the address base. The browser keeps its cookies between
// tasks.
func (s *site) browse(base, task string, input facts) (result facts) {
	s.t.Helper()
	all := facts{
		"base":     base,
		"task":     task,
		"number":   s.nextShot(),
		"shots":    s.shots,
		"dir":      s.dir,
		"patience": fmt.Sprint(pagePatience.Milliseconds()),
	}

	for name, value := range input {
		all[name] = value
	}

	text, err := json.Marshal(all)
	s.must(err)

	s.step(task, func() error {
		cmd := exec.CommandContext(s.t.Context(), "node", filepath.Join(s.root, "tests", "browser", "scenarios", "owner.mjs"))
		cmd.Env = append(os.Environ(), "WEIR_SCENARIO="+string(text))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})

	text, err = os.ReadFile(filepath.Join(s.dir, "result.json"))
	s.must(err)
	s.must(json.Unmarshal(text, &result))
	return result
}
