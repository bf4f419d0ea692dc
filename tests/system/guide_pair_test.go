package system

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	apiclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// twoGateways is a provider node in the hub of a network, and the machines gw1 and gw2 for a pair.
type twoGateways struct {
	t        *testing.T
	ctx      context.Context
	net      *harness.Network
	dir      string
	provider *harness.Daemon
	running  map[string]*harness.Daemon
}

// newTwoGateways starts the provider. It returns nil in the parent process, after the test has run
// in the hub.
func newTwoGateways(t *testing.T) *twoGateways {
	testenv.Need(t, "ip", "nft")
	testenv.NeedRoot(t, "create network namespaces")
	machines := []string{"gw1", "gw2"}
	s := &twoGateways{t: t, net: harness.InHub(machines...), running: map[string]*harness.Daemon{}}
	if s.net == nil {
		inNetwork(t, machines)
		return nil
	}

	s.ctx, s.dir = testContext(t, 8*time.Minute), t.TempDir()
	run(t, s.ctx, weirBinary, "cluster", "init", "--data", s.data("p1"), "--name", "p1")

	s.provider = start(t, s.ctx, harness.Spec{
		Binary: weirBinary,
		Data:   s.data("p1"),
		Log:    s.data("p1") + ".log",
		Args:   []string{"provider", "--listen", harness.HubAddress + ":8481", "--admin", "127.0.0.1:0", "--bootstrap"},
	})

	token, err := s.provider.Client.CreateJoinToken(s.ctx, api.JoinTokenCreate{
		Role:    "gateway",
		Name:    "gw",
		Seconds: 3600,
	})
	if err != nil {
		t.Fatal(err)
	}

	s.writeFile("cluster-token", token.Token)
	return s
}

func (s *twoGateways) data(machine string) string { return filepath.Join(s.dir, machine) }

func (s *twoGateways) writeFile(name, content string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// launch starts a machine's gateway, with more keys for the setting pair. The long timeout keeps a
// busy computer from causing takeovers.
func (s *twoGateways) launch(machine string, pairKeys ...string) {
	s.t.Helper()
	config := s.writeFile(machine+".yaml", fmt.Sprintf("name: gw\ntoken_file: %s/cluster-token\nnbd: %[2]s:10809\niscsi: 0.0.0.0:3260\nadmin: %[2]s:8480\n"+
		"volumes: [web:16M]\nvolume_hosts: all\nlog_budget: 64M\nepoch_bytes: 4M\npair: {%s}\n", s.dir, s.net.Address(machine), strings.Join(append(pairKeys, "timeout: 20s"), ", ")))
	words := s.net.On(machine, weirBinary, "gateway", "--config", config)
	d, err := harness.Spec{
		Binary: words[0],
		Args:   words[1:],
		Data:   s.data(machine),
		Log:    s.data(machine) + ".log",
	}.Launch()
	if err != nil {
		s.t.Fatal(err)
	}

	s.running[machine] = d
	s.t.Cleanup(func() { checkEnd(s.t, d) })
}

func (s *twoGateways) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// weir runs a command on a machine, checks its exit code and that its output contains want, and
// returns the output.
func (s *twoGateways) weir(machine string, code int, want string, args ...string) string {
	s.t.Helper()
	words := s.net.On(machine, slices.Concat([]string{weirBinary}, args, []string{"--data", s.data(machine)})...)
	cmd := exec.CommandContext(s.ctx, words[0], words[1:]...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		s.t.Fatalf("%s$ weir %s: %v, want exit code %d and %q:\n%s", machine, strings.Join(args, " "), cmd.ProcessState, code, want, out)
	}
	return string(out)
}

// await waits until a machine's status satisfies ok, which what describes.
func (s *twoGateways) await(machine, what string, ok func(api.Status) bool) (st api.Status) {
	s.t.Helper()
	testenv.Eventually(s.t, machine+" is "+what, func() error {
		c, err := apiclient.New(apiclient.Options{Data: s.data(machine)})
		if err != nil {
			return err
		}
		defer c.Close()
		if st, err = c.Status(s.ctx); err == nil && !ok(st) {
			err = fmt.Errorf("health %+v, pair %+v", st.Health, st.Pair)
		}
		return err
	})

	testenv.Progress(s.t, "%s is %s", machine, what)
	return st
}

func (s *twoGateways) awaitPair(machine, role, state string) api.Pair {
	s.t.Helper()
	return *s.await(machine, role+", "+state, func(st api.Status) bool {
		return st.Pair != nil && st.Pair.Role == role && st.Pair.State == state && (role == api.PairSecondary || len(st.Groups) > 0)
	}).Pair
}

// get checks that a page of a machine's admin port contains want.
func (s *twoGateways) get(machine, path, want string) {
	s.t.Helper()
	found, err := runfile.InDir(s.data(machine))
	s.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(found.Certificate)
	c := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "localhost"}, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "https://"+found.Addresses.Admin+path, nil)
	s.must(err)
	req.Header.Set("Authorization", "Bearer "+found.Token)
	resp, err := c.Do(req)
	s.must(err)
	defer resp.Body.Close()

	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), want) {
		s.t.Errorf("%s at %s lacks %q: status %d, %v", path, machine, want, resp.StatusCode, err)
	}
}

// countingHost writes the numbers 1, 2, 3 and so on to the volume web. Like a real host, it
// reconnects and repeats a write that got no reply. After each reconnection it checks that the
// volume has its last acknowledged write.
type countingHost struct {
	t     *testing.T
	acked atomic.Uint64
	stop  func()
}

func startCountingHost(t *testing.T, ctx context.Context, address string) *countingHost {
	ctx, cancel := context.WithCancel(ctx)
	h, done := &countingHost{t: t}, make(chan struct{})
	h.stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(h.stop)

	go func() {
		defer close(done)
		_ = testenv.Poll(ctx, func() error { return h.session(ctx, address) }) // it ends with ctx
	}()

	return h
}

func numberedBlock(n uint64) (block []byte, off int64) {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, n), 512), int64(n%1024) * 4096
}

func (h *countingHost) session(ctx context.Context, address string) error {
	c, err := client.Dial(address+":10809", "web")
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()

	want, off := numberedBlock(h.acked.Load())
	got := make([]byte, len(want))
	if err = c.ReadAt(got, off); err == nil && h.acked.Load() > 0 && !bytes.Equal(got, want) {
		h.t.Errorf("write %d was acknowledged, but its block has %x", h.acked.Load(), got[:8])
	}

	for tick := time.Tick(10 * time.Millisecond); err == nil; <-tick {
		block, off := numberedBlock(h.acked.Load() + 1)
		if err = c.WriteAt(block, off, false); err == nil {
			h.acked.Add(1)
		}
	}

	if errors.Is(err, syscall.EIO) {
		h.t.Errorf("the host has got an error: %v", err)
	}
	return err
}

func (h *countingHost) awaitWrites() {
	h.t.Helper()
	before := h.acked.Load()
	testenv.Until(h.t, "the host writes", func() bool { return h.acked.Load() > before+5 })
}

// The commands of the guide set up a pair under a writing host. The host then survives a switch, a
// killed primary and a stopped one.
//
//weir:extra
func TestGuidePair(t *testing.T) {
	s := newTwoGateways(t)
	if s == nil {
		return
	}

	s.launch("gw1")
	s.await("gw1", "started", func(st api.Status) bool { return len(st.Volumes) > 0 && st.Cluster != nil })
	s.weir("gw1", 0, "single gateway", "pair", "status")
	s.weir("gw1", 5, "does not belong to a pair", "pair", "switch")
	s.weir("gw1", 2, "10.0.0.50/24", "pair", "init", "--address", harness.SpareAddress)
	s.weir("gw1", 5, "", "pair", "init", "--address", s.net.Address("gw2")+"/24")
	host := startCountingHost(t, s.ctx, s.net.Address("gw1"))
	host.awaitWrites()

	r := guide.Follow(t, s.ctx, weirBinary, "pair.md")
	name, err := os.Hostname()
	s.must(err)

	for onPage, here := range map[string]string{
		"gw1":              name,
		"gw2":              name,
		"10.1.0.50":        harness.SpareAddress,
		"/srv/weir":        s.data("gw2"),
		"weir pair join -": strings.Join(s.net.On("gw2", "weir pair join -"), " "),
	} {
		r.Replace(onPage, here)
	}

	r.On("gw1", s.data("gw1"))
	r.On("gw2", s.data("gw2"))
	r.Run("init")
	s.weir("gw1", 0, "no secondary has joined", "pair", "status")
	r.Take("setup source") // it needs the package
	r.Run("join")
	token, err := os.ReadFile(filepath.Join(r.Dir, "token.txt"))
	s.must(err)
	s.weir("gw2", 5, "has already joined", "pair", "join", string(token))
	s.launch("gw2")

	s.await("gw1", "warning of the host", func(st api.Status) bool {
		return st.Pair.State == api.PairPaired && st.Pair.Health().Rule == api.RulePairSettings
	})

	host.stop()
	acked := host.acked.Load()
	host = startCountingHost(t, s.ctx, harness.SpareAddress)
	host.acked.Store(acked)
	host.awaitWrites()
	r.Await("status", 0)
	s.weir("gw1", 0, "GATEWAY="+harness.SpareAddress+":10809", "volume", "attach", "web", "--for", "linux-nbd")
	s.weir("gw1", 5, "already has the partner", "pair", "init")
	s.weir("gw2", 0, "secondary; paired", "status", "--check")
	s.get("gw2", "/metrics", "\nweir_pair_primary 0\n")
	s.get("gw2", "/metrics", "\nweir_filesystem_free_bytes{")
	s.get("gw1", "/metrics", `link="`+s.net.Address("gw2")+`:8482"`)
	s.get("gw2", "/", "This gateway is the secondary")
	s.get("gw1", "/pair", "Switch roles")
	s.weir("gw2", 3, "the secondary of a pair", "volume", "create", "db", "1M")
	s.weir("gw2", 5, "partner is online", "pair", "force", "--partner-is-off")
	s.weir("gw1", 0, "", "volume", "create", "db", "1M")

	r.Run("switch")
	host.awaitWrites()
	r.Run("verify")
	s.weir("gw2", 0, "db", "volume", "list")
	s.weir("gw2", 0, "joinPair", "audit")

	s.must(s.running["gw2"].Kill())
	s.awaitPair("gw1", api.PairPrimary, api.PairAlone)
	host.awaitWrites()
	s.launch("gw2")
	s.awaitPair("gw2", api.PairSecondary, api.PairPaired)

	s.must(s.provider.Stop()) // an orderly stop needs no witness
	s.must(s.running["gw1"].Stop())
	s.awaitPair("gw2", api.PairPrimary, api.PairAlone)
	host.awaitWrites()
	s.launch("gw1")
	s.awaitPair("gw2", api.PairPrimary, api.PairPaired)

	if log := s.running["gw2"].LogTail(); !strings.Contains(log[strings.LastIndex(log, "has caught up"):], "whole_copy_compared=false") {
		t.Errorf("the resync after an orderly stop has compared everything")
	}

	s.weir("gw2", 0, "equal", "pair", "verify")
	s.weir("gw2", 5, "would lose its volume", "pair", "remove", "--release-address")
	r.Run("remove")
	host.awaitWrites()
	s.await("gw1", "retired", func(st api.Status) bool { return strings.Contains(st.Health.Reason, "removed") })
	s.weir("gw1", 5, "removed", "pair", "force", "--partner-is-off")
	host.stop()
	s.await("gw2", "without hosts", func(api.Status) bool { return !strings.Contains(s.weir("gw2", 0, "", "session", "list"), "web") })
	s.weir("gw2", 0, "single gateway", "pair", "remove", "--release-address")

	if out := run(t, s.ctx, s.net.On("gw2", "ip", "address")...); strings.Contains(out, harness.SpareAddress) {
		t.Errorf("the service address is still there:\n%s", out)
	}
}

// A configured pair sets itself up, finds and repairs a difference, and needs an operator after two
// faults.
//
//weir:full-only
func TestConfiguredPairAndDoubleFaults(t *testing.T) {
	s := newTwoGateways(t)
	if s == nil {
		return
	}

	keys := []string{"address: " + harness.SpareAddress + "/24", "secret_file: " + s.writeFile("secret", strings.Repeat("0123456789", 3))}
	joining := append(slices.Clone(keys), "join: "+s.net.Address("gw1"))
	s.launch("gw2", joining...)
	s.launch("gw1", keys...)
	s.awaitPair("gw1", api.PairPrimary, api.PairPaired)
	host := startCountingHost(t, s.ctx, harness.SpareAddress)
	host.awaitWrites()

	s.writeFile("gw2/certs/ca.crt", strings.Repeat("x", 100))
	s.weir("gw1", 6, "certs/ca.crt", "pair", "verify")
	s.weir("gw1", 5, "differ", "pair", "switch")
	s.must(s.running["gw2"].Stop())
	s.launch("gw2", joining...)
	s.await("gw1", "repaired", func(st api.Status) bool { return st.Pair.Takeover && len(st.Pair.Problems) == 0 })
	s.weir("gw1", 0, "equal", "pair", "verify")

	s.must(os.Mkdir(filepath.Join(s.data("gw2"), "hooks"), 0o700))
	s.must(os.Chmod(s.writeFile("gw2/hooks/freeze", "#!/bin/sh\n"), 0o700))
	s.await("gw1", "warning of the hook", func(st api.Status) bool { return strings.Contains(st.Pair.Health().Reason, "differ in hooks") })

	// Only the operator knows that the partner has not continued alone.
	force := func(gateway string) {
		s.weir(gateway, 0, "is the primary now", "pair", "force", "--partner-is-off")
		s.await(gateway, "refusing the host", func(api.Status) bool {
			return strings.Contains(s.weir(gateway, 0, "", "status", "--json"), "these hosts are refused")
		})
		s.weir(gateway, 0, "no longer counts", "session", "forget", "web")
		host.awaitWrites()
	}

	// The primary loses the witness and the secondary.
	s.must(errors.Join(s.provider.Stop(), s.running["gw2"].Kill()))
	s.awaitPair("gw1", api.PairPrimary, api.PairDisconnected)
	s.weir("gw1", 9, "on hold", "status", "--check")
	s.weir("gw1", 2, "--partner-is-off", "pair", "force")
	force("gw1")
	s.launch("gw2", joining...)
	s.awaitPair("gw2", api.PairSecondary, api.PairPaired)

	// The secondary loses the primary, still without the witness.
	s.must(s.running["gw1"].Kill())
	s.awaitPair("gw2", api.PairSecondary, api.PairDisconnected)
	force("gw2")
	s.await("gw2", "auditing", func(api.Status) bool { return strings.Count(s.weir("gw2", 0, "", "audit"), "forcePair") == 2 })

	s.weir("gw2", 3, "could still take over", "pair", "remove")
	s.weir("gw2", 3, "could still take over", "pair", "init")

	// The gateway becomes a single one, keeps its address over a restart, and gets an empty machine
	// as its new partner.
	s.provider = start(t, s.ctx, s.provider.Spec)
	s.await("gw2", "confirmed by the witness", func(st api.Status) bool { return st.Pair.Witness == api.WitnessReachable })
	s.weir("gw2", 0, "single gateway", "pair", "remove")
	s.must(s.running["gw2"].Stop())
	s.launch("gw2", joining...)
	s.awaitPair("gw2", api.PairPrimary, api.PairSingle)
	host.awaitWrites()
	s.must(os.RemoveAll(s.data("gw1")))
	var token api.PairToken
	s.must(json.Unmarshal([]byte(s.weir("gw2", 0, "", "pair", "init", "--json")), &token))
	s.weir("gw1", 2, "incomplete", "pair", "join", token.Token[:40])
	s.weir("gw1", 0, "is now the secondary", "pair", "join", token.Token)
	s.launch("gw1", keys...)
	s.awaitPair("gw1", api.PairSecondary, api.PairPaired)
	s.weir("gw2", 0, `"paired"`, "pair", "switch", "--json")
	host.awaitWrites()
	s.weir("gw1", 0, "equal", "pair", "verify")
}
