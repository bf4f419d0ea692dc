package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// machinePark holds the machines of a guide page about a cluster: p1, p2, p3, and gw with the
// volume web.
type machinePark struct {
	*guide.Reader
	t       *testing.T
	ctx     context.Context
	data    map[string]string
	listen  map[string]string
	daemons map[string]*harness.Daemon
	kept    []byte // content of the point before-upgrade
	writes  int64
}

func newMachinePark(t *testing.T, ctx context.Context, page string, sections ...string) *machinePark {
	m := &machinePark{
		Reader:  guide.Follow(t, ctx, weirBinary, page, sections...),
		t:       t,
		ctx:     ctx,
		data:    map[string]string{},
		listen:  map[string]string{},
		daemons: map[string]*harness.Daemon{},
	}

	for _, name := range []string{"gw", "p1", "p2", "p3"} {
		addr, err := testenv.ReserveAddress()
		m.must(err)
		m.data[name], m.listen[name] = t.TempDir(), addr
		m.On(name, m.data[name])
		m.Replace(name+".example:8481", addr)
	}

	m.Replace("/srv/standby/", m.Dir+"/")
	m.Replace("/srv/vm/", m.Dir+"/vm-")
	return m.at("gw")
}

func (m *machinePark) must(errs ...error) {
	m.t.Helper()
	if err := errors.Join(errs...); err != nil {
		m.t.Fatal(err)
	}
}

// at maps the page's data directory to that of the named machine.
func (m *machinePark) at(name string) *machinePark {
	m.Replace("/var/lib/weir", m.data[name])
	return m
}

// boot starts a daemon with free ports.
func (m *machinePark) boot(name string, args ...string) {
	m.t.Helper()
	args = append(args, "--admin", "127.0.0.1:0")
	if name == "gw" {
		args = append(args, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--log-budget", "64M", "--epoch-bytes", "8M")
	}

	m.daemons[name] = start(m.t, m.ctx, harness.Spec{
		Binary:  weirBinary,
		Args:    args,
		Data:    m.data[name],
		Log:     filepath.Join(m.Dir, name+".log"),
		MayFail: true,
	}) // a removed node may exit before the first request
}

// bootAsShown starts the daemon that is the page's next command.
func (m *machinePark) bootAsShown(name, words string) {
	m.t.Helper()
	m.boot(name, m.at(name).Take(words)[1:]...)
}

// join starts a node with a token that member creates.
func (m *machinePark) join(name, member string) {
	m.t.Helper()
	token := lastWordOf(m.prints(member, "on the new node", "cluster", "token", "--role", "node"))
	m.boot(name, "provider", "--listen", m.listen[name], "--name", name, "--token", token)
	m.prints(name, "(provider): ok", "status")
	m.prints("gw", m.listen[name], "cluster", "status")
}

func lastWordOf(text string) string {
	words := strings.Fields(text)
	return words[len(words)-1]
}

// prints repeats a command that the page does not show until it succeeds and prints want.
func (m *machinePark) prints(name, want string, args ...string) (out string) {
	m.t.Helper()
	testenv.Eventually(m.t, fmt.Sprintf("%v at %s prints %q", args, name, want), func() (err error) {
		out, err = harness.Run(m.ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", m.data[name]})...)
		if err == nil && !strings.Contains(out, want) {
			err = errors.New(out)
		}
		return err
	})
	return out
}

// noteDisk substitutes the ID of the only standby disk for the page's DISK_ID.
func (m *machinePark) noteDisk() {
	m.Replace("DISK_ID", lastWordOf(m.prints("gw", "clean", "disk", "list")))
}

// moveDisk replaces the disk recorded by noteDisk with vm-web.img on a node.
func (m *machinePark) moveDisk(node string) {
	m.t.Helper()
	m.Aside("gw$ weir disk detach DISK_ID", 0)
	m.Aside("gw$ weir disk add web raw /srv/vm/web.img --node "+node, 0, "…")
}

// write writes new data to the volume.
func (m *machinePark) write() {
	m.t.Helper()
	m.writes++
	c := dialNBD(m.t, m.daemons["gw"], "web")
	m.must(c.WriteAt(pattern(uint64(m.writes), 256<<10), m.writes<<17, true), c.Close())
}

// keep makes the point before-upgrade, and overwrites a part of it in the volume.
func (m *machinePark) keep() {
	m.write()
	m.prints("gw", "", "snapshot", "create", "web@before-upgrade")
	m.kept = readExport(m.t, m.daemons["gw"], "web")
	m.write()
	m.prints("gw", "", "wait", "web")
}

// nothingLost checks that the point before-upgrade is unchanged and that a standby disk equals the
// volume.
func (m *machinePark) nothingLost(disk string) {
	m.t.Helper()
	if !bytes.Equal(readExport(m.t, m.daemons["gw"], "web@before-upgrade"), m.kept) {
		m.t.Error("the point before-upgrade has other content")
	}
	sameAsVolume(m.t, m.daemons["gw"], "web", filepath.Join(m.Dir, disk))
}

// TestGuideNodeFailures follows node-failures.md: one cluster loses a node, its majority and its
// bucket while a host writes.
//
//weir:full-only
func TestGuideNodeFailures(t *testing.T) {
	s3 := buckettest.StartServer(t)
	ctx := testContext(t, 6*time.Minute)
	const page = "../runbooks/node-failures.md"
	m := newMachinePark(t, ctx, page, "A node or its disk is lost")
	m.data["p2"] = smallDisk(t, ctx)
	run(t, ctx, weirBinary, "cluster", "init", "--data", m.data["p1"], "--name", "p1")
	m.boot("p1", "provider", "--listen", m.listen["p1"], "--bootstrap")

	for _, name := range []string{"p2", "p3"} {
		m.boot(name, "provider", "--listen", m.listen[name], "--name", name, "--token", lastWordOf(m.prints("p1", "", "cluster", "token", "--role", "node")))
		m.prints("p1", m.listen[name], "cluster", "status")
	}

	settings := filepath.Join(m.Dir, "gateway.yaml")
	writeText(t, settings, "alerts: {rules: {node_full: {for: 0}, majority: {for: 0}, bucket: {for: 0}}}")
	m.boot("gw", "gateway", "--config", settings, "--volume", "web:8M", "--name", "gw",
		"--token", lastWordOf(m.prints("p1", "", "cluster", "token", "--role", "gateway")))
	m.keep()

	stage := stopwatch(t)
	m.fillDisk()
	stage("a full disk")
	m.loseNode()
	stage("a lost node")
	m.Open(page, "The majority is lost")
	m.loseMajority()
	stage("a lost majority")
	m.Open(page, "The bucket is unreachable or lost")
	m.loseBucket(s3)
	stage("a lost bucket")
}

func (m *machinePark) fillDisk() {
	h := newHog(m.t, m.data["p2"])
	h.fill()
	m.write()
	m.AwaitAside("gw$ weir status", 0, "weir gw (gateway): degraded",
		"the disk of provider node p2 is full (0 B free of 400 GiB, including the reserve that it keeps free): it stores no new points", "do: free space on p2, …", "…")
	m.prints("gw", "node_full", "alert", "list")
	h.free()
	m.prints("gw", "(gateway): ok", "status", "--check")
}

func (m *machinePark) loseNode() {
	m.prints("gw", "", "disk", "add", "web", "raw", filepath.Join(m.Dir, "web.img"), "--node", "p3")
	m.noteDisk()
	m.must(m.daemons["p3"].Kill())
	m.write()
	m.AwaitAside("gw$ weir cluster status", 0, "…", "provider node p3 is unreachable", "do: start it again; …:", "weir cluster replace p3")
	m.Await("weir cluster replace p3", 0)
	m.AwaitAside("gw$ weir disk list", 0, "DISK …", "raw web p3:/srv/standby/web.img failed… DISK_ID",
		"its node p3 was removed; to detach the disk, run:", "weir disk detach DISK_ID", "then add a disk at another node")
	m.moveDisk("p2")
	m.boot("p3", "provider", "--listen", m.listen["p3"])
	m.AwaitAside("p3$ weir status", 0, "weir p3 (provider): failed", "node p3 was removed from its cluster: …",
		"do: stop it; to use the computer again, empty its data directory …", "…")
	m.must(m.daemons["p3"].Stop())
	m.at("p3").Aside("p3$ rm -r /var/lib/weir/*", 0)
	m.join("p3", "p1")
	m.prints("p1", "no replicas are moving", "cluster", "placement")
}

func (m *machinePark) loseMajority() {
	m.must(m.daemons["p2"].Kill(), m.daemons["p3"].Kill())
	m.write()
	m.AwaitAside("p1$ weir cluster replace p2", 3,
		"weir: not available now: the provider cluster has lost its majority …: node p1 cannot reach p2, p3", "start …:", "weir provider recover --force")
	m.prints("gw", "weir provider recover --force", "status")
	m.prints("gw", "lost its majority", "alert", "list")
	m.must(m.daemons["p1"].Stop())
	m.at("p1").Run("weir provider recover")
	m.boot("p1", "provider", "--listen", m.listen["p1"])
	m.prints("p1", "before-upgrade", "snapshot", "list")
	m.Aside("gw$ weir disk add web raw /srv/standby/web-new.img --node p1", 0, "…")
	m.Aside("gw$ weir wait web", 0, "…")
	m.nothingLost("web-new.img")
}

func (m *machinePark) loseBucket(s3 *buckettest.Server) {
	settings := bucketSettings(m.t, s3)
	m.must(m.daemons["p1"].Stop())
	m.boot("p1", "provider", "--listen", m.listen["p1"], "--config", settings)
	(&cluster{nodes: map[string]*harness.Daemon{"p1": m.daemons["p1"]}}).waitInBucket(m.t, m.ctx)
	s3.Stop()
	m.write()
	m.Await("weir status", 0)
	m.prints("gw", "cannot use the bucket", "alert", "list")

	m.must(os.RemoveAll(s3.Folder()))
	s3.Start()
	m.AwaitAside("gw$ weir status", 0, "weir gw (gateway): degraded", "provider node p1 cannot use the bucket: …",
		"do: correct s3.url, or restore the bucket; …:", "weir provider recover --force --accept-loss --config FILE", "…")
	m.must(m.daemons["p1"].Stop(), os.Mkdir(s3.Folder(), 0o755))

	if _, err := harness.Run(m.ctx, weirBinary, "provider", "recover", "--force", "--data", m.data["p1"]); err == nil {
		m.t.Fatal("a cluster with a bucket was recovered without its settings")
	}

	// Nothing is lost if the node has not deleted its own copy of the uploaded blocks yet.
	command := []string{weirBinary, "provider", "recover", "--force", "--data", m.data["p1"], "--config", settings}
	out, refusal := harness.Run(m.ctx, command...)
	if refusal != nil {
		out = run(m.t, m.ctx, append(command, "--accept-loss")...)
	} else if strings.Contains(out, "dropped: ") {
		m.t.Fatal("the points of the lost bucket were dropped without --accept-loss")
	}

	m.must(os.RemoveAll(filepath.Join(m.data["p1"], "provider", "cache")))
	m.boot("p1", "provider", "--listen", m.listen["p1"], "--config", settings)
	m.Aside("gw$ weir wait web && weir verify web", 0, "…")

	reported := strings.Contains(out, "lost: volume web") || strings.Contains(out, "dropped: ")
	if m.t.Log(out); !reported && !bytes.Equal(readExport(m.t, m.daemons["gw"], "web@before-upgrade"), m.kept) {
		m.t.Error("the point before-upgrade has other content, and the recovery has reported no loss")
	}

	m.prints("gw", "", "snapshot", "create", "web@again")
	if gw := m.daemons["gw"]; !bytes.Equal(readExport(m.t, gw, "web@again"), readExport(m.t, gw, "web")) {
		m.t.Error("the provider has other content than the volume")
	}
}

// TestGuideGrowing follows nodes.md from weir up to a gateway with three nodes.
//
//weir:full-only
func TestGuideGrowing(t *testing.T) {
	m := newMachinePark(t, testContext(t, 4*time.Minute), "nodes.md", "Grow a cluster from `weir up`")
	m.boot("gw", "up", "--volume", "web:8M", "--disk", "web:raw:"+filepath.Join(m.Dir, "web.img"))
	m.keep()
	m.noteDisk()
	m.must(m.daemons["gw"].Stop())
	private := m.daemons["gw"].Spec

	m.boot("gw", "up", "--listen", m.listen["gw"])
	m.join("p1", "gw")
	m.join("p2", "gw")
	m.Await("weir cluster placement", 0)
	m.prints("gw", `"replicas": 3`, "cluster", "placement", "--json")

	// From now on it needs its listen address to serve hosts, but not the other nodes.
	m.must(m.daemons["p1"].Kill(), m.daemons["p2"].Kill(), m.daemons["gw"].Kill())
	if d, err := private.Start(m.ctx); err == nil {
		t.Fatalf("it starts without --listen; stopped: %v", d.Kill())
	}

	for _, name := range []string{"gw", "p1", "p2"} {
		m.daemons[name] = start(t, m.ctx, m.daemons[name].Spec)
		m.write()
	}

	m.join("p3", "gw")
	m.moveDisk("p1")
	if out := m.Await("weir cluster remove local", 0); strings.Contains(out, m.listen["gw"]) {
		t.Errorf("local is a member still:\n%s", out)
	}

	m.write()
	m.AwaitAside("gw$ weir status", 0, "weir gateway (gateway and provider): degraded", "node local was removed from its cluster: …",
		"do: stop this daemon, and start a gateway on the same data directory:", "weir gateway --data DIR", "…")
	m.must(m.daemons["gw"].Stop())
	m.at("gw").Run("rm -r")
	m.bootAsShown("gw", "weir gateway")
	m.write()
	m.Aside("gw$ weir wait web", 0, "…")
	m.nothingLost("vm-web.img")
}
