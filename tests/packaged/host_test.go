package packaged

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata
var testdata embed.FS

// lab holds what all hosts of a test have in common.
type lab struct {
	t      *testing.T
	ctx    context.Context
	binary string
	cache  string
	base   string // the root directory of a host without Weir
	share  string // its files are copied to /mnt of each host
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newLab(t *testing.T) *lab { return newLabOn(t, guest.HostRoot, 25*time.Minute) }

// newLabOn returns a lab whose hosts have the root directory that install returns, and that ends
// after a time limit.
func newLabOn(t *testing.T, install func(ctx context.Context, cache string) (string, error), limit time.Duration) *lab {
	testenv.Need(t, "mmdebstrap", "dpkg-deb", "nsenter", "unshare", "ip")
	testenv.NeedRoot(t, "run containers")
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)

	root, err := harness.Root()
	check(t, err)
	l := &lab{t: t, ctx: ctx, cache: filepath.Join(root, "build", "guest"), share: t.TempDir()}
	l.binary, err = harness.Build(ctx)
	check(t, err)
	l.during("installing Debian", func() { l.base, err = install(ctx, l.cache) })
	check(t, err)
	_, err = harness.Run(ctx, "env", "COMPRESSION=none", filepath.Join(root, "appliance/package/build.sh"), l.binary, l.share, "1")
	check(t, err)
	return l
}

// during reports progress while a silent step runs, which the lab's context must limit.
func (l *lab) during(what string, step func()) {
	var reporter sync.WaitGroup
	done := make(chan struct{})
	defer reporter.Wait()
	defer close(done)

	reporter.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(time.Minute):
				testenv.Progress(l.t, "still %s", what)
			}
		}
	})

	step()
}

// inCopy returns a command that runs scripts of testdata in a copy of the root directory. It must
// get its own mount namespace.
func (l *lab) inCopy(name, dir string, scripts ...string) *exec.Cmd {
	text := "umask 022; mount --make-rprivate /\n" + l.file("overlay.sh")
	for _, script := range scripts {
		text += l.file(script)
	}
	cmd := exec.CommandContext(l.ctx, "sh", "-euc", text)
	cmd.Env = append(os.Environ(), "name="+name, "dir="+dir, "base="+l.base, "share="+l.share)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL, Setsid: true}
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd
}

func (l *lab) file(name string) string {
	text, err := testdata.ReadFile("testdata/" + name)
	check(l.t, err)
	return string(text)
}

// host is a running container or emulated computer.
type host struct {
	*lab
	name  string
	pid   string
	enter []string // runs a program as root of the container

	serial *serialShell // replaces enter for an emulated computer
	shell  guide.Shell  // if set, it runs all scripts
}

// startHost boots a container, and installs the package.
func (l *lab) startHost(name string) *host {
	cmd := l.inCopy(name, l.t.TempDir(), "container.sh")
	cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC

	// The cgroup namespace must begin after the process has entered its cgroup.
	cmd.Args = append([]string{"sh", "-ec", `echo 0 >"$0/cgroup.procs"; exec unshare --cgroup "$@"`, newCgroup(l.t)}, cmd.Args...)
	check(l.t, cmd.Start())
	h := &host{lab: l, name: name, pid: strconv.Itoa(cmd.Process.Pid)}
	h.enter = []string{"nsenter", "--target", h.pid, "--all", "env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin"}

	l.t.Cleanup(func() {
		if l.t.Failed() {
			journal, _ := h.try("journalctl --no-hostname -o cat -n 30")
			l.t.Logf("journal of %s:\n%s", name, journal)
		}
		_ = cmd.Process.Kill() // which ends all processes of the container
		_ = cmd.Wait()
	})

	testenv.Until(l.t, name+" has started systemd", func() bool {
		program, err := os.Readlink("/proc/" + h.pid + "/exe")
		check(l.t, err)
		return filepath.Base(program) == "systemd"
	})

	h.await("systemctl is-active multi-user.target")
	h.run("dpkg -i /mnt/weir_1_amd64.deb")
	return h
}

// newCgroup creates a child of this process's cgroup, and removes it with its descendants when the
// test ends.
func newCgroup(t *testing.T) string {
	mounts, _ := os.ReadFile("/proc/self/mounts")
	groups, _ := os.ReadFile("/proc/self/cgroup")
	mount, own := regexp.MustCompile(`(\S+) cgroup2 rw`).FindSubmatch(mounts), regexp.MustCompile(`(?m)^0::(.*)`).FindSubmatch(groups)
	if mount == nil || own == nil {
		t.Fatal("systemd needs a writable cgroup2 file system")
	}

	dir, err := os.MkdirTemp(string(mount[1])+string(own[1]), "weir-test-")
	check(t, err)

	t.Cleanup(func() {
		var all []string
		check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				all = append(all, path)
			}
			return err
		}))
		for _, path := range slices.Backward(all) {
			check(t, os.Remove(path))
		}
	})

	check(t, os.Chmod(dir, 0o755))
	return dir
}

// connect links two hosts, each of which is the other's default route.
func connect(a, b *host, addressA, addressB string) {
	_, err := harness.Run(a.ctx, "nsenter", "--target", a.pid, "--net", "ip", "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", b.pid)
	check(a.t, err)
	a.setAddress(addressA)
	b.setAddress(addressB)
}

// setAddress also makes every other address a neighbour on the host's only link.
func (h *host) setAddress(address string) {
	h.run(fmt.Sprintf("ip address add %s/32 dev eth0; ip link set eth0 up; ip route add default dev eth0", address))
}

func (h *host) try(script string) (string, error) {
	run := h.shell
	if run == nil {
		run = h.execute
	}
	out, _, err := run(script)
	return out, err
}

// execute is the host's guide.Shell. An emulated computer reports every failure as exit code 1.
func (h *host) execute(script string) (string, int, error) {
	if h.serial != nil {
		out, err := h.serial.run(script)
		if err != nil {
			return out, 1, err
		}
		return out, 0, nil
	}

	words := slices.Concat(h.enter, []string{"bash", "-eo", "pipefail", "-c", script})
	cmd := exec.CommandContext(h.ctx, words[0], words[1:]...)
	out, err := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode(), err
}

// run runs a script that must succeed and print all of the texts.
func (h *host) run(script string, texts ...string) string {
	h.t.Helper()
	out, err := h.try(script)
	testenv.Progress(h.t, "%s# %s\n%s", h.name, script, out)
	if err != nil {
		// The runner's summary has only the first line of each message.
		for line := range strings.Lines(out) {
			h.t.Log(strings.TrimSpace(line))
		}
		h.t.Fatalf("%s: %v", h.name, err)
	}

	for _, text := range texts {
		if !strings.Contains(out, text) {
			h.t.Errorf("the output lacks %q", text)
		}
	}
	return out
}

// fails is run for one command that must fail.
func (h *host) fails(command string, texts ...string) {
	h.t.Helper()
	h.run("! "+command, texts...)
}

// await repeats a script until it succeeds.
func (h *host) await(script string) {
	h.t.Helper()
	testenv.Until(h.t, h.name+": "+script, func() bool {
		_, err := h.try(script)
		if err != nil {
			time.Sleep(time.Second) // each attempt starts several programs
		}
		return err == nil
	})
}
