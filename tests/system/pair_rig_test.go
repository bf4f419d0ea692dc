package system

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	pairNBD   = harness.SpareAddress + ":10809"
	pairISCSI = harness.SpareAddress + ":3260"
)

// The default is longer than the product's, so that a busy machine does not break the link between
// two steps of a test.
var pairTimeout = flag.Duration("pair-timeout", 4*time.Second, "the setting pair.timeout in the tests of pairs; use 1s to measure pauses")

var pairMachines = []string{"a", "b", "p1"}

// pairRig is two gateways and a provider node, each on a machine of a harness.Network. The test
// runs in the hub, and is the host.
type pairRig struct {
	t        *testing.T
	ctx      context.Context
	net      *harness.Network
	dir      string
	provider *harness.Daemon
	a, b     *pairMember
}

// newPairRig starts the provider and a single gateway with the given flags. Outside the hub it runs
// the test again there, and returns nil.
func newPairRig(t *testing.T, flags ...string) *pairRig {
	t.Helper()
	net := harness.InHub(pairMachines...)
	if net == nil {
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip", "nft")
		inNetwork(t, pairMachines)
		return nil
	}

	r := &pairRig{t: t, ctx: testContext(t, parentLimit), net: net, dir: t.TempDir()}
	certs, provider := filepath.Join(r.dir, "certs"), net.Address("p1")+":8481"
	run(t, r.ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw,dr")
	r.startProvider()
	config := filepath.Join(r.dir, "gateway.yaml")
	r.configure("volume_hosts: all\n")

	member := func(name string) *pairMember {
		m := &pairMember{rig: r, name: name, addr: net.Address(name)}
		m.spec = r.spec(name, append([]string{"gateway", "--config", config, "--providers", provider, "--nbd", ":10809", "--iscsi", ":3260",
			"--admin", m.addr + ":8480", "--epoch", "200ms"}, flags...)...)
		memoryDisk(t, r.ctx, filepath.Dir(m.spec.Data))
		t.Cleanup(m.end)
		return m
	}

	r.a, r.b = member("a"), member("b")
	r.must(os.MkdirAll(r.a.spec.Data, 0o700))
	run(t, r.ctx, "cp", "-a", filepath.Join(certs, "gw"), filepath.Join(r.a.spec.Data, "certs"))
	r.a.start()
	r.a.await(api.PairPrimary, api.PairSingle)
	return r
}

// configure writes the configuration of both gateways, with further lines.
func (r *pairRig) configure(more string) {
	text := fmt.Appendf(nil, "log_budget: 32M\nepoch_bytes: 8M\npair: {timeout: %v}\n%s", *pairTimeout, more)
	r.must(os.WriteFile(filepath.Join(r.dir, "gateway.yaml"), text, 0o600))
}

// startProvider starts the provider, unless it is running.
func (r *pairRig) startProvider() {
	if at := r.net.Address("p1"); r.provider == nil || !r.provider.Alive() {
		r.provider = start(r.t, r.ctx, r.spec("p1", "provider", "--listen", at+":8481", "--certs", filepath.Join(r.dir, "certs", "p1"),
			"--admin", at+":8480", "--bootstrap"))
	}
}

func (r *pairRig) spec(name string, args ...string) harness.Spec {
	words := r.net.On(name, append([]string{weirBinary}, args...)...)
	return harness.Spec{
		Binary: words[0],
		Args:   words[1:],
		Data:   filepath.Join(r.dir, name, "data"),
		Log:    filepath.Join(r.dir, name+".log"),
	}
}

func (r *pairRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// initPair gives the first gateway the service address, and returns the token for the second.
func (r *pairRig) initPair() (token string) {
	r.t.Helper()
	var reply api.PairToken
	testenv.Eventually(r.t, "the gateway has reached the provider", func() error { _, err := r.a.try("wait", "--all"); return err })
	r.must(json.Unmarshal([]byte(r.a.weir("pair", "init", "--address", harness.SpareAddress+"/24", "--json")), &reply))
	return reply.Token
}

func (r *pairRig) join(m *pairMember, token string) {
	r.t.Helper()
	m.weir("pair", "join", token)
	m.start()
}

// paired waits until both gateways report that the pair is in sync.
func (r *pairRig) paired() (primary, secondary *pairMember) {
	r.t.Helper()
	testenv.Eventually(r.t, "the pair is in sync", func() error {
		a, errA := r.a.status()
		b, errB := r.b.status()
		if primary, secondary = r.a, r.b; b.Role == api.PairPrimary {
			primary, secondary = r.b, r.a
		}
		if a.State != api.PairPaired || b.State != api.PairPaired || a.Generation != b.Generation || a.Role == b.Role {
			return errors.Join(fmt.Errorf("a is %s, %s; b is %s, %s", a.Role, a.Summary(), b.Role, b.Summary()), errA, errB)
		}
		return primary.checkStarted()
	})

	return primary, secondary
}

// onPrimary runs a command on the primary of the pair in sync. On a busy machine a missed heartbeat
// can end the generation at any time, so the command is repeated if that has happened.
func (r *pairRig) onPrimary(args ...string) (out string) {
	r.t.Helper()
	testenv.Eventually(r.t, "weir "+strings.Join(args, " "), func() (err error) {
		primary, _ := r.paired()
		before, _ := primary.status()
		if out, err = primary.try(args...); err != nil {
			if after, _ := primary.status(); after.State == api.PairPaired && after.Generation == before.Generation {
				r.t.Fatal(err)
			}
		}
		return err
	})

	return out
}

// checkEqual waits until the two data directories have the same mirrored files. No host may be
// writing.
func (r *pairRig) checkEqual() {
	r.t.Helper()
	r.paired()

	testenv.Eventually(r.t, "the data directories are equal", func() error {
		a, errA := mirroredFiles(r.a.spec.Data)
		b, errB := mirroredFiles(r.b.spec.Data)
		for _, path := range slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b))) {
			if a[path] != b[path] {
				return fmt.Errorf("%s: a has %q, b has %q", path, a[path], b[path])
			}
		}
		return cmp.Or(errA, errB)
	})
}

// localFiles matches the paths in a data directory that are not mirrored.
var localFiles = regexp.MustCompile(`^(run|pair|hooks|traces)$|(^|/)lock$`)

// mirroredFiles describes the content of each mirrored file and directory.
func mirroredFiles(dir string) (map[string]string, error) {
	files := map[string]string{}
	return files, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case localFiles.MatchString(path) && e.IsDir():
			return fs.SkipDir
		case localFiles.MatchString(path):
			return nil
		case e.IsDir():
			files[path] = "a directory"
			return nil
		}

		f, err := os.Open(filepath.Join(dir, path))
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()

		h := xxh3.New()
		n, err := io.Copy(h, f)
		files[path] = fmt.Sprintf("%d bytes with the hash %x", n, h.Sum64())
		return err
	})
}

// pairMember is one gateway of the pair. Like a service manager, it restarts a process that has
// ended by itself.
type pairMember struct {
	rig        *pairRig
	name, addr string
	spec       harness.Spec

	mu      sync.Mutex
	process *harness.Daemon // nil: the test has stopped it
	exits   int             // how often the process has ended by itself
}

const (
	pairRestartDelay = 200 * time.Millisecond
	pairCallTimeout  = 3 * time.Second // a frozen gateway never answers
)

// start starts the process, unless it is running.
func (m *pairMember) start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == nil {
		m.launchLocked()
	}
}

func (m *pairMember) launchLocked() {
	d, err := m.spec.Launch()
	if m.process = d; err != nil {
		m.rig.t.Error(err)
		return
	}

	go func() {
		<-d.Exited()
		time.AfterFunc(pairRestartDelay, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.process == d {
				m.exits++
				m.launchLocked()
			}
		})
	}()
}

// take returns the process, which is then no longer restarted.
func (m *pairMember) take() *harness.Daemon {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.process
	m.process = nil
	return d
}

func (m *pairMember) kill() { m.rig.must(m.take().Kill()) }

func (m *pairMember) stop() {
	if d := m.take(); d.Alive() {
		m.rig.must(d.Stop())
	}
}

func (m *pairMember) signal(s syscall.Signal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil && m.process.Alive() {
		m.rig.must(syscall.Kill(m.process.PID(), s))
	}
}

var crashed = regexp.MustCompile(`(?m)^(panic:|fatal error:).*`)

func (m *pairMember) end() {
	if d := m.take(); d != nil {
		_ = d.Kill() // it may have exited
	}
	m.rig.t.Logf("gateway %s has exited by itself %d times", m.name, m.exits)
	log, _ := os.ReadFile(m.spec.Log)
	if at := crashed.FindIndex(log); at != nil {
		m.rig.t.Errorf("gateway %s has crashed:\n%.4000s", m.name, log[at[0]:])
	} else if m.rig.t.Failed() {
		m.rig.t.Logf("log of gateway %s:\n%s", m.name, log[max(0, len(log)-8000):])
	}
}

// try runs a command on the gateway's machine.
func (m *pairMember) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(m.rig.ctx, testenv.WaitLimit)
	defer cancel()
	return harness.Run(ctx, m.rig.net.On(m.name, slices.Concat([]string{weirBinary}, args, []string{"--data", m.spec.Data})...)...)
}

func (m *pairMember) weir(args ...string) string {
	m.rig.t.Helper()
	out, err := m.try(args...)
	m.rig.must(err)
	return out
}

func (m *pairMember) client() (*client.Client, error) {
	return client.New(client.Options{Data: m.spec.Data})
}

func (m *pairMember) status() (api.Pair, error) {
	c, err := m.client()
	if err != nil {
		return api.Pair{}, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(m.rig.ctx, pairCallTimeout)
	defer cancel()
	return c.Pair(ctx)
}

// checkStarted returns an error while the gateway refuses commands because it is starting. It
// reports its role before that has ended.
func (m *pairMember) checkStarted() error {
	c, err := m.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(m.rig.ctx, pairCallTimeout)
	defer cancel()
	if h, err := c.Health(ctx); h.State == "" || h.State == api.HealthStarting {
		return cmp.Or(err, errors.New("it is starting"))
	}
	return nil
}

// await waits until the gateway reports the role and one of the states. A primary must also have
// started.
func (m *pairMember) await(role string, states ...string) {
	m.rig.t.Helper()
	testenv.Eventually(m.rig.t, fmt.Sprint(m.name, " is ", role, states), func() error {
		p, err := m.status()
		if err == nil && (p.Role != role || !slices.Contains(states, p.State)) {
			err = fmt.Errorf("it is %s, %s", p.Role, p.Summary())
		}
		if err != nil || role != api.PairPrimary {
			return err
		}
		return m.checkStarted()
	})
}
