package browser

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/raftstore/enroll"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Two forms join two sites. Each failure returns the form with its cause and the answers.
//
//weir:extra
func TestSetupForms(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	standby, gateway := newSetupMachine(t), newSetupMachine(t)
	fingerprint := gateway.Status(ctx).Fingerprint
	obstacle, err := net.Listen("tcp", "127.0.0.1:"+gateway.Ports.ISCSI)
	gateway.must(err)
	defer obstacle.Close()

	codeFile := filepath.Join(t.TempDir(), "code")
	facts := map[string]any{
		"base":     standby.base(),
		"code":     standby.code,
		"gateway":  gateway.base() + "/?token=" + gateway.code,
		"codeFile": codeFile,
	}

	playWith(t, ctx, "setup", facts, map[string]func(){
		"free the port": func() {
			if s := gateway.Status(ctx); s.HasSettings || !strings.Contains(s.LastError, "did not start") {
				t.Errorf("the screen after a failed start: %+v", s)
			}
			obstacle.Close()
		},
		"repeat the set-up": func() {
			gateway.writeVolume("gateway")
			gateway.repeatSetup()
			gateway.must(os.WriteFile(codeFile, []byte(gateway.code), 0o600))
		},
		"reset the password": func() { standby.must(standby.ResetPassword(ctx, "admin", "another horse 8")) },
	})

	if t.Failed() {
		return
	}

	gateway.checkVolume("gateway")
	if s := gateway.Status(ctx); s.Fingerprint != fingerprint || s.LastError != "" || s.Cards[0].MTU != 9000 {
		t.Errorf("the screen shows %+v, want the certificate %s", s, fingerprint)
	}
	if disks := gateway.Disks(); disks[0].Reason != "" || !disks[1].Mounted {
		t.Errorf("disks %+v", disks)
	}
}

var setupData = bytes.Repeat([]byte("the only copy..."), 4096)

func (m *setupMachine) weir(role string, args ...string) {
	m.t.Helper()
	_, err := harness.Run(m.t.Context(), append([]string{weirBinary}, append(args, "--data", m.DataDir(role))...)...)
	m.must(err)
}

func (m *setupMachine) writeVolume(role string) {
	m.weir(role, "volume", "create", "v", "1M")
	c, err := nbd.Dial("127.0.0.1:"+m.Ports.NBD, "v")
	m.must(err)
	defer c.Close()
	m.must(c.WriteAt(setupData, 0, true))
	m.weir(role, "wait", "--all", "--timeout", "1m")
}

// checkVolume checks that the data of writeVolume is served and replicated.
func (m *setupMachine) checkVolume(role string) {
	c, err := nbd.Dial("127.0.0.1:"+m.Ports.NBD, "v")
	m.must(err)
	defer c.Close()
	got := make([]byte, len(setupData))
	if err := c.ReadAt(got, 0); err != nil || !bytes.Equal(got, setupData) {
		m.t.Errorf("the volume has lost its data: %v", err)
	}
	m.must(c.WriteAt(setupData, 512<<10, true))
	m.weir(role, "wait", "--all", "--timeout", "1m")
}

func (m *setupMachine) call(method, path, body string) (status int, response []byte) {
	r, err := http.NewRequestWithContext(m.t.Context(), method, m.base()+"/api/v1/appliance"+path, strings.NewReader(body))
	m.must(err)
	r.Header.Set("Authorization", "Bearer "+m.code)
	reply, err := (&http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}).RoundTrip(r)
	m.must(err)
	defer reply.Body.Close()
	response, err = io.ReadAll(reply.Body)
	m.must(err)
	return reply.StatusCode, response
}

// trySetUp completes a request with a password and the first disk. Its error is an *api.Problem.
func (m *setupMachine) trySetUp(in api.SetupRequest) (result api.SetupResult, err error) {
	in.Password = "correct horse 7"
	in.DataDisk = m.Disks()[0].ID
	body, err := json.Marshal(in)
	m.must(err)

	status, response := m.call(http.MethodPost, "/setup", string(body))
	if status == http.StatusOK {
		m.must(json.Unmarshal(response, &result))
		return result, nil
	}

	var problem api.Problem
	m.must(json.Unmarshal(response, &problem))
	return result, &problem
}

// setUp also returns a client with the API token, which trusts only the certificate of the set-up
// page.
func (m *setupMachine) setUp(in api.SetupRequest) (api.SetupResult, *client.Client) {
	m.t.Helper()
	fingerprint := m.Status(m.t.Context()).Fingerprint
	result, err := m.trySetUp(in)
	m.must(err)

	c, err := client.New(client.Options{
		Address:     result.Consoles[0].URL,
		Token:       result.Consoles[0].APIToken,
		Fingerprint: fingerprint,
	})
	m.must(err)
	m.t.Cleanup(c.Close)

	_, err = c.Users(m.t.Context())
	m.must(err)
	return result, c
}

func (m *setupMachine) refuses(in api.SetupRequest, cause string) {
	m.t.Helper()
	if _, err := m.trySetUp(in); err == nil || !strings.Contains(err.Error(), cause) {
		m.t.Fatalf("%+v: %v, want %q", in, err, cause)
	}
}

func singleUseToken(t *testing.T, node *client.Client, role string) string {
	token, err := node.CreateJoinToken(t.Context(), api.JoinTokenCreate{Role: role, Seconds: 3600})
	if err != nil {
		t.Fatal(err)
	}
	return token.Token
}

// A program sets up each role, and moves a gateway with its data to a new standby site.
//
//weir:extra
func TestSetupCalls(t *testing.T) {
	standby, gateway := newSetupMachine(t), newSetupMachine(t)
	_, node := standby.setUp(api.SetupRequest{Role: api.ApplianceStandby})
	if sites, err := client.Do(t.Context(), node, calls.ListSites, calls.None{}); err != nil || len(sites.Items) != 1 {
		t.Errorf("sites %+v, %v", sites, err)
	}

	in := api.SetupRequest{Role: api.ApplianceGateway}
	gateway.refuses(in, "needs a join token")
	in.JoinToken = singleUseToken(t, node, "node")
	gateway.refuses(in, "admits a node")
	unrouted := []api.NetworkCard{{Name: "eth0", Address: "127.9.0.5/24"}}
	gateway.refuses(api.SetupRequest{Role: api.ApplianceTrial, Cards: unrouted}, "without a router")

	if gateway.Disks()[0].HasData {
		t.Error("a disk was formatted for an invalid request")
	}

	in.JoinToken = singleUseToken(t, node, "gateway")
	gateway.setUp(in)
	gateway.writeVolume("gateway")

	second := newSetupMachine(t)
	second.refuses(api.SetupRequest{
		Role:      api.ApplianceGateway,
		Hostname:  "other",
		JoinToken: in.JoinToken,
	}, "the cluster refuses")

	result, node := second.setUp(api.SetupRequest{Role: api.ApplianceStandby})
	gateway.repeatSetup()
	in.JoinToken = result.JoinToken.Token
	gateway.refuses(in, "belongs to another standby site")
	in.ReplaceStandby = true
	gateway.refuses(in, "is not lost")
	gateway.reboot()
	gateway.checkVolume("gateway")
	standby.powerOff()
	gateway.repeatSetup()
	gateway.setUp(in)
	gateway.checkVolume("gateway")

	second.repeatSetup()
	second.setUp(api.SetupRequest{Role: api.ApplianceStandby})
	gateway.checkVolume("gateway")
	second.must(second.ReplaceNetwork(t.Context(), []api.NetworkCard{{Name: "eth0", Address: "127.0.0.3/8"}}))

	testenv.Until(t, "tokens have the node's new address", func() bool {
		created, _ := node.CreateJoinToken(t.Context(), api.JoinTokenCreate{Role: "gateway", Seconds: 3600})
		token, err := enroll.Parse(created.Token)
		return err == nil && token.Addresses[0] == "127.0.0.3:"+second.Ports.Node
	})

	newSetupMachine(t).setUp(api.SetupRequest{Role: api.ApplianceNode, JoinToken: singleUseToken(t, node, "node")})
	testenv.Until(t, "the cluster has two nodes", func() bool {
		cluster, _ := node.Cluster(t.Context())
		return len(cluster.Nodes) == 2
	})
}

// The call of the releases takes a seed. A repeated set-up keeps its settings and its data.
//
//weir:extra
func TestSetupFromSeed(t *testing.T) {
	m := newSetupMachine(t)
	m.must(m.write("sys/block/sdc/ro", "1"))

	seed := "weir: {format_data_disk: true, roles: {up: {admin: '127.0.0.1:0', iscsi: off, epoch: 200ms, nbd: '127.0.0.1:" + m.Ports.NBD + "'}}}"
	for _, x := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "", "", 200, `"reason":"read-only"`},
		{"POST", "/setup", `{"rol": "trial"}`, 422, "rol"},
		{"POST", "/setup", `{"role": "trial", "password": "short"}`, 422, `"field":"password"`},
		{"POST", "/setup", strings.Repeat(" ", 65<<10), 413, "limit"},
		{"POST", "", "weir: {roles: {up: {}}}", 422, `"title":"no data disk`},
		{"POST", "", "weir: {format_data_disk: true, roles: {gateway: {token: x}}}", 422, "token"},
		{"POST", "", seed, 200, `{"roles":["up"]}`},
	} {
		if status, response := m.call(x.method, x.path, x.body); status != x.status || !bytes.Contains(response, []byte(x.want)) {
			t.Fatalf("%s %.80s: %d %s", x.method, x.body, status, response)
		}
	}

	m.serving.Wait()
	for _, noUsers := range []bool{true, false} {
		if s := m.Status(t.Context()).Services[0]; s.NoUsers != noUsers {
			t.Errorf("the screen shows %+v", s)
		}
		m.must(m.ResetPassword(t.Context(), "admin", "another horse 8"))
	}

	m.writeVolume("up")

	for _, reset := range []bool{false, true} {
		m.repeatSetup()
		m.setUp(api.SetupRequest{Role: api.ApplianceTrial, ResetSettings: reset})
		m.checkVolume("up")
		if files, err := m.RoleSettings(); err != nil || strings.Contains(files["up"], "200ms") == reset {
			t.Errorf("reset %v: %q, %v", reset, files, err)
		}
	}
}

// The power fails after each step of a set-up. The same answers then succeed, even if they have
// used up their token.
//
//weir:extra
func TestSetupPowerCuts(t *testing.T) {
	_, node := newSetupMachine(t).setUp(api.SetupRequest{Role: api.ApplianceStandby})
	for _, role := range []api.ApplianceRole{api.ApplianceGateway, api.ApplianceStandby} {
		for step := 1; ; step++ {
			in := api.SetupRequest{Role: role, Hostname: fmt.Sprint(role, step)}
			if role == api.ApplianceGateway {
				in.JoinToken = singleUseToken(t, node, "gateway")
			}

			m := newSetupMachine(t)
			m.mu.Lock()
			m.cutAfter = step
			m.mu.Unlock()

			_, err := m.trySetUp(in)
			m.reboot()
			if err != nil {
				m.setUp(in)
			}
			if s := m.Status(t.Context()); !s.Configured || s.Services[0].URL == "" || s.Services[0].NoUsers {
				t.Errorf("%s: the screen shows %+v", in.Hostname, s)
			}

			m.powerOff()
			testenv.Progress(t, "%s", in.Hostname)
			if err == nil {
				break
			}
		}
	}
}
