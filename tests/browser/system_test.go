package browser

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/tests/testenv"
)

// The owner of a standby appliance uses every part of the System page, from the console of the
// node.
//
//weir:extra
func TestSystemPage(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	r := newSystemRig(t)
	node := r.addNode()
	r.addGateway("gw2", r)
	r.write("weir.update", string(r.updateFile("3")))
	r.check(os.Truncate(r.path("disk"), 1<<30))

	play(t, ctx, "system", map[string]any{
		"base":  "http://" + node.Addresses.Admin,
		"setup": setupURL(t, node),
		"root":  r.root,
		"weir":  weirBinary,
	})

	r.wantBoot("2", "3", "")
	if unit := r.read("etc/systemd/network/09-weir-525400000001.network"); !strings.Contains(unit, "MTUBytes=9000") {
		t.Errorf("the second card has this configuration:\n%s", unit)
	}
	if saved := r.read("var/lib/weir/appliance/settings.yaml"); !strings.Contains(saved, "rpo: 77s") || strings.Contains(saved, "absent") {
		t.Errorf("these settings are saved:\n%s", saved)
	}
	if servers := r.read("etc/systemd/timesyncd.conf.d/weir.conf"); !strings.Contains(servers, "NTP=dc.corp.local 192.0.2.1\n") {
		t.Errorf("systemd-timesyncd has this configuration:\n%s", servers)
	}
	if n := r.reboots.Load(); n != 1 {
		t.Errorf("%d restarts, want 1", n)
	}

	r.run(weirBinary, "backup", "restore", "--data", r.path("restored"), r.path("gateway.tar"))
	if r.read("restored/certs/node.crt") != r.read("certs/gw2/node.crt") {
		t.Error("the backup is not that of the gateway")
	}
}

// A volume fails over to a standby appliance and returns with what was written there, without a
// command.
//
//weir:full-only
func TestFailBackByButtons(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	standby, home := newSystemRig(t), newSystemRig(t)
	node := standby.addNode()
	standby.addGateway("gw2", standby)
	standby.run(weirBinary, "cluster", "site", "standby", "gw2", "--node", "p1", "--data", node.Data)
	gateway := home.addGateway("gw1", standby)

	access := func(r *systemRig, command string) {
		volume, err := client.Do(ctx, r.daemon("gateway").Client, calls.GetVolume, calls.OfVolume{Volume: "data"})
		r.check(err)
		r.run("qemu-io", "-f", "raw", volume.Attach.ISCSI, "-c", command)
	}

	facts := map[string]any{
		"base":      "http://" + node.Addresses.Admin,
		"setup":     setupURL(t, node),
		"homeSetup": setupURL(t, gateway),
	}

	playWith(t, ctx, "buttons", facts, map[string]func(){
		"write at home, and lose it": func() {
			home.run(weirBinary, "volume", "create", "data", "16M", "--data", gateway.Data)
			access(home, "write -P 1 0 64k")
			home.run(weirBinary, "wait", "data", "--data", gateway.Data)
			home.check(gateway.Kill())
		},
		"write at the standby site, and start the home": func() {
			access(standby, "write -P 2 1M 64k")
			home.check(home.systemctl("start", "gateway"))
		},
	})

	access(home, "read -P 1 0 64k")
	access(home, "read -P 2 1M 64k")
}

// Whatever is wrong with an upload, the running version still boots, and the next upload works.
//
//weir:extra
func TestBadUploads(t *testing.T) {
	r := newSystemRig(t)
	d := r.add("up", "nbd: 'off'", "iscsi: 'off'")
	install := func(file []byte, unsigned bool) error {
		_, err := client.Do(t.Context(), d.Client, calls.InstallUpdate, calls.InstallUpdateIn{Unsigned: unsigned, Body: bytes.NewReader(file)})
		return err
	}

	refused := func(name string, err, want error) {
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}

	daemon, err := runfile.InDir(d.Data)
	r.check(err)

	announce := func(size int64, sent []byte) net.Conn {
		conn, err := net.Dial("tcp", d.Addresses.Admin)
		r.check(err)
		_, err = fmt.Fprintf(conn, "POST /api/v1/system/update?unsigned=1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n"+
			"Content-Length: %d\r\n\r\n%s", daemon.Token, size, sent)
		r.check(err)
		return conn
	}

	good := r.updateFile("3")
	refused("empty", install(nil, true), api.ErrInvalid)
	refused("another file", install(good[5000:], true), api.ErrInvalid)
	refused("unsigned", install(good, false), api.ErrInvalid)
	refused("older", install(r.updateFile("1"), true), api.ErrInvalid)
	refused("running", install(r.updateFile("2"), true), api.ErrConflict)
	conn := announce(api.UpdateBytesMax+1, nil)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	r.check(errors.Join(err, conn.Close()))

	if response.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("too large: %s", response.Status)
	}

	r.wantBoot("2", "", "1")

	damaged := bytes.Clone(good)
	damaged[len(good)/2]++
	refused("damaged", install(damaged, true), api.ErrInvalid)
	refused("truncated", install(good[:len(good)/2], true), api.ErrInvalid)
	conn = announce(int64(len(good)), good[:len(good)/2])

	unpacking := func() bool {
		_, err := os.Stat(r.path("boot/weir/3.new"))
		return err == nil
	}

	testenv.Until(t, "the upload has begun", unpacking)
	_, err = client.Do(t.Context(), d.Client, calls.RestartSystem, calls.None{})
	refused("restart during an upload", err, api.ErrConflict)
	r.check(conn.Close())
	testenv.Until(t, "the cut upload is removed", func() bool { return !unpacking() })
	r.wantBoot("2", "", "")
	testenv.Until(t, "the next upload works", func() bool { return install(good, true) == nil })
	r.wantBoot("2", "3", "")
}

//weir:full-only
func TestRecoverAppliance(t *testing.T) {
	r, other := newSystemRig(t), newSystemRig(t)
	node := r.addNode()
	second := other.add("provider", "listen: 127.0.0.1:0", "certs: "+r.path("certs/p2"), "join: "+node.Addresses.Provider)

	hasVoters := func(n int) func() bool {
		return func() bool {
			st, _ := client.Do(t.Context(), r.daemon("provider").Client, calls.GetStatus, calls.None{})
			return st.Cluster != nil && st.Cluster.Leader != "" && len(st.Cluster.Nodes) == n && st.Cluster.Nodes[n-1].Voter
		}
	}

	recoverNode := func() error {
		_, err := client.Do(t.Context(), node.Client, calls.RecoverSystem, calls.With[api.SystemRecover]{Body: api.SystemRecover{OthersAreLost: true}})
		return err
	}

	testenv.Until(t, "the second node votes", hasVoters(2))
	if err := recoverNode(); !errors.Is(err, api.ErrConflict) {
		t.Fatalf("recovery of a healthy cluster: %v", err)
	}

	r.check(second.Kill())
	testenv.Until(t, "the majority is lost", func() bool {
		st, _ := client.Do(t.Context(), node.Client, calls.GetStatus, calls.None{})
		return st.LacksMajority() && recoverNode() == nil
	})

	testenv.Until(t, "the node leads a cluster of its own", hasVoters(1))
}
