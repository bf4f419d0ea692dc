package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/release"
)

// fakeDaemon answers reads from a table, and records and refuses all changes.
type fakeDaemon struct {
	*httptest.Server
	status   api.Status
	reads    map[string]any // by path; any other read gets an empty object
	refusal  error
	onChange func() // may be nil

	mu       sync.Mutex
	requests []string // each as METHOD PATH BODY
}

// newFakeDaemon starts a daemon with groups, each written as [GATEWAY/]GROUP:VOLUME,...
func newFakeDaemon(t *testing.T, role api.Role, cluster string, groups ...string) *fakeDaemon {
	f := &fakeDaemon{reads: map[string]any{}, refusal: api.ErrConflict}
	f.status = api.Status{
		Role:    role,
		Health:  api.Health{State: api.HealthOK},
		Cluster: &api.Cluster{ID: cluster, Leader: "p1"},
	}

	for _, text := range groups {
		name, volumes, _ := strings.Cut(text, ":")
		g := api.Group{ID: "id-" + strings.ReplaceAll(name, "/", "-"), Name: name, Volumes: strings.Split(volumes, ",")}
		if gateway, group, ok := strings.Cut(name, "/"); ok {
			g.Name = group
			g.Gateway = &api.GatewayContact{Name: gateway}
		}
		f.status.Groups = append(f.status.Groups, g)
	}

	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	return f
}

func (f *fakeDaemon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(release.Header, release.Greeting)
	body, _ := io.ReadAll(r.Body)
	path := strings.TrimPrefix(r.URL.Path, calls.Root)
	f.mu.Lock()
	f.requests = append(f.requests, r.Method+" "+path+"?"+r.URL.RawQuery+" "+string(body))
	f.mu.Unlock()

	var answer any = struct{}{}
	switch {
	case r.Method != http.MethodGet && f.onChange != nil:
		f.onChange()
		<-r.Context().Done()
		return
	case r.Method != http.MethodGet:
		problem := api.ProblemOf(f.refusal)
		w.WriteHeader(problem.Status)
		answer = problem
	case path == "/status":
		answer = f.status
	case f.reads[path] != nil:
		answer = f.reads[path]
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// takeRequests returns the requests since its last call.
func (f *fakeDaemon) takeRequests() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := f.requests
	f.requests = nil
	return taken
}

func isChange(request string) bool { return !strings.HasPrefix(request, http.MethodGet) }

// packagedHost makes fake daemons the packaged services of this computer.
type packagedHost map[service.Role]*fakeDaemon

func (h packagedHost) install(t *testing.T, source service.Role) packagedHost {
	dir := t.TempDir()
	for _, name := range []string{"WEIR_CONTEXT", "WEIR_ADMIN", "WEIR_DATA", "WEIR_TOKEN"} {
		t.Setenv(name, "")
	}
	t.Setenv("XDG_CONFIG_HOME", dir)

	found := cli.Installation{
		Installed: true,
		Source:    source,
		Data:      func(role service.Role) string { return filepath.Join(dir, string(role)) },
	}

	for role, daemon := range h {
		found.Roles = append(found.Roles, role)
		run := filepath.Join(found.Data(role), "run")
		if err := os.MkdirAll(run, 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"token": "secret", "addresses.json": `{"admin":"` + daemon.URL + `"}`} {
			if err := os.WriteFile(filepath.Join(run, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}

	original := cli.ReadInstallation
	cli.ReadInstallation = func() cli.Installation { return found }
	t.Cleanup(func() { cli.ReadInstallation = original })
	return h
}

// expectChangeAt runs a command, and checks which service gets its change. "" stands for none.
func (h packagedHost) expectChangeAt(t *testing.T, command string, want service.Role) (stderr string) {
	t.Helper()
	_, stderr, _ = weir(t.Context(), command)
	for role, daemon := range h {
		if changed := slices.ContainsFunc(daemon.takeRequests(), isChange); changed != (role == want) {
			t.Errorf("weir %s: a change at %s is %v, want it at %q: %s", command, role, changed, want, stderr)
		}
	}
	return stderr
}

func weir(ctx context.Context, command string) (stdout, stderr string, code int) {
	var out, errOut strings.Builder
	code = execute(ctx, strings.Fields(command), &out, &errOut)
	return out.String(), errOut.String(), code
}

func expectText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("the output lacks %q:\n%s", part, text)
		}
	}
}

// standbyHost serves db after a failover. The volume web is still at the gateway gw1.
func standbyHost(t *testing.T) packagedHost {
	return packagedHost{
		service.Provider: newFakeDaemon(t, api.RoleProvider, "here", "p1/shop:db", "gw1/web:web"),
		service.Gateway:  newFakeDaemon(t, api.RoleGateway, "here", "shop:db"),
	}
}

// After weir failback --lost, the standby gateway has outdated copies of the groups that gw1 serves.
func TestDeletionOfAnOutdatedCopyNeverReachesTheLiveOne(t *testing.T) {
	h := packagedHost{
		service.Provider: newFakeDaemon(t, api.RoleProvider, "here", "gw1/main:ds", "gw1/post:mail,logs"),
		service.Gateway:  newFakeDaemon(t, api.RoleGateway, "here", "gw1-main:ds"),
	}.install(t, "")
	h[service.Provider].refusal = api.ErrUnsupported
	h[service.Gateway].status.Groups[0].Replication = "blocked"

	h.expectChangeAt(t, "group delete gw1/main --yes", service.Gateway)
	for _, command := range []string{"group delete gw1/post --yes", "volume delete gw1/post/logs --yes", "group takeover gw1/post"} {
		_, stderr, _ := weir(t.Context(), command)
		expectText(t, stderr, "names the live data, which gateway gw1 has")
		if strings.Contains(stderr, "run on gw1") {
			t.Errorf("weir %s is referred to the live copy:\n%s", command, stderr)
		}
	}
}

func TestNameOfBothAGroupAndAVolume(t *testing.T) {
	gateway := newFakeDaemon(t, api.RoleGateway, "here", "main:ds,post", "post:mail,logs", "web:web,db")
	gateway.status.Node = "gw1"
	packagedHost{service.Gateway: gateway}.install(t, "")

	for command, want := range map[string]string{
		"restore web --at noon":  "or gw1/web for all volumes",
		"restore post --at noon": "gw1/post for the group with mail, logs",
		"snapshot create post@s": "note: post stands for the volume in group main",
		"verify post":            "note: post stands for the volume in group main",
		"wait post":              "note: post stands for the volume in group main",
		"migrate abort post":     "note: post stands for the group post",
	} {
		_, stderr, _ := weir(t.Context(), command)
		expectText(t, stderr, want)
	}

	gateway.takeRequests()
	weir(t.Context(), "restore gw1/web --at noon --yes")
	expectText(t, strings.Join(gateway.takeRequests(), "\n"), "POST /groups/web/revert")
}

func TestEveryCommandHasATarget(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if cli.LacksTarget(c) {
			t.Errorf("%s calls a daemon, so it must declare a Target in its cli.Properties", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot(io.Discard, io.Discard))
}

func TestStandbyHostChoosesItsDaemon(t *testing.T) {
	h := standbyHost(t).install(t, "")
	node, gateway := h[service.Provider], h[service.Gateway]
	node.reads["/jobs"] = api.JobList{Items: []api.Job{{ID: "1"}}}
	gateway.reads["/jobs"] = api.JobList{Items: []api.Job{{ID: "1"}, {ID: "2"}}}

	for command, want := range map[string]service.Role{
		"volume access clear db":            service.Gateway,
		"volume resize db 1G":               service.Gateway,
		"session forget db":                 service.Gateway,
		"wait db":                           service.Gateway,
		"verify":                            service.Gateway,
		"group weight 5 db":                 service.Gateway,
		"group restore --from gw1/web":      service.Gateway,
		"job cancel 2":                      service.Gateway,
		"job cancel 1 --service gateway":    service.Gateway,
		"job cancel 1":                      service.Provider,
		"group quota db 1G":                 service.Provider,
		"token create backup --role viewer": service.Provider,
		"scrub":                             service.Provider,
	} {
		h.expectChangeAt(t, command, want)
	}
	expectText(t, h.expectChangeAt(t, "job cancel 1", service.Provider), "--service gateway")

	// The rules of a clone at the node are set there.
	node.reads["/clones"] = api.CloneList{Items: []api.Clone{{Volumes: []api.CloneVolume{{Volume: "db", Export: "db@test"}}}}}
	h.expectChangeAt(t, "volume access clear db", service.Provider)

	node.refusal = api.ErrUnsupported
	expectText(t, h.expectChangeAt(t, "volume resize web 1G", service.Provider), "run on gw1:\n", "weir volume resize web 1G\n")
}

// Only the gateway that serves a volume knows how to attach it.
func TestStandbyHostShowsAServedVolumeFromItsGateway(t *testing.T) {
	h := standbyHost(t).install(t, "")
	h[service.Provider].reads["/volumes/db"] = api.Volume{Name: "db"}
	h[service.Provider].reads["/volumes/web"] = api.Volume{Name: "web", Group: "gw1/web"}
	h[service.Gateway].reads["/volumes/db"] = api.Volume{Name: "db", Attach: api.Attach{NBD: "nbd://p1/db"}}

	for volume, want := range map[string]string{"db": "nbd://p1/db", "web": "gw1/web"} {
		stdout, stderr, _ := weir(t.Context(), "volume show "+volume)
		expectText(t, stdout+stderr, want)
	}
}

func TestHostWithBothRolesChoosesItsDaemon(t *testing.T) {
	h := standbyHost(t)
	h[service.Gateway] = newFakeDaemon(t, api.RoleGateway, "here", "shop:db", "mail:mail")
	h[service.SecondGateway] = newFakeDaemon(t, api.RoleGateway, "there", "own:own", "web:web", "mail:mail")
	h.install(t, service.SecondGateway)

	for command, want := range map[string]service.Role{
		"volume resize db 1G":  service.Gateway,
		"volume resize own 1G": service.SecondGateway,
		"volume create new 1G": service.SecondGateway,
		"group quota own 1G":   service.SecondGateway,
		"group quota db 1G":    service.Provider,
	} {
		h.expectChangeAt(t, command, want)
	}

	// Both sites have these names.
	for _, daemon := range []*fakeDaemon{h[service.Provider], h[service.SecondGateway]} {
		daemon.reads["/clones"] = api.CloneList{Items: []api.Clone{{Name: "test"}}}
	}
	for _, command := range []string{
		"group quota web 1G", "snapshot delete web@nightly --yes", "snapshot retention web --keep-last 1 --yes",
		"snapshot export web@nightly out.raw", "clone delete test --yes", "protect stop mail",
	} {
		expectText(t, h.expectChangeAt(t, command, ""), "both sites", "--service source")
	}
	h.expectChangeAt(t, "group quota web 1G --service provider", service.Provider)

	refusal := h.expectChangeAt(t, "volume delete mail --yes", "")
	expectText(t, refusal, "weir volume delete mail --yes --service source", "weir volume delete mail --yes --service gateway")
	h.expectChangeAt(t, "volume delete mail --yes --service source", service.SecondGateway)

	// Each cluster is listed once.
	var groups []api.Group
	out, _, _ := weir(t.Context(), "group list --json")
	if err := json.Unmarshal([]byte(out), &groups); err != nil || len(groups) != 5 {
		t.Errorf("%d groups, want 5: %v", len(groups), err)
	}

	// A daemon that is starting or down is not replaced by one that has a namesake.
	h[service.Provider].status = api.Status{Role: api.RoleProvider, Health: api.Health{State: api.HealthStarting}}
	h.expectChangeAt(t, "group quota web 1G", "")
	h[service.SecondGateway].Close()
	h.expectChangeAt(t, "volume delete mail --yes", "")
}

func TestListsIncludeEveryDaemon(t *testing.T) {
	h := standbyHost(t).install(t, "")
	node, gateway := h[service.Provider], h[service.Gateway]
	gateway.reads["/sessions"] = api.SessionList{Items: []api.Session{{ID: "1", Volume: "db"}}}

	out, _, _ := weir(t.Context(), "session list")
	if !strings.Contains(out, " db ") || strings.Contains(out, "no host") {
		t.Errorf("the gateway's session is not listed alone:\n%s", out)
	}

	node.reads["/sessions"] = api.SessionList{Items: []api.Session{{ID: "1", Volume: "web@test"}}}
	out, _, _ = weir(t.Context(), "session list")
	expectText(t, out, "At the provider node", "web@test", "At the gateway", " db ")

	var sessions []api.Session
	out, _, _ = weir(t.Context(), "session list --json")
	if err := json.Unmarshal([]byte(out), &sessions); err != nil || len(sessions) != 2 {
		t.Errorf("%v: %s", err, out)
	}

	var alerts api.Alerts
	gateway.reads["/alerts"] = api.Alerts{Items: []api.Alert{{Rule: "lag"}}}
	out, _, _ = weir(t.Context(), "alert list --json")
	if err := json.Unmarshal([]byte(out), &alerts); err != nil || len(alerts.Items) != 1 {
		t.Errorf("%v: %s", err, out)
	}

	gateway.status.Health = api.Health{State: api.HealthFailed, Reason: "the disk is full"}
	out, _, code := weir(t.Context(), "status --check")
	if !strings.Contains(out, "the disk is full") || code != exit.Unhealthy {
		t.Errorf("exit code %d:\n%s", code, out)
	}

	gateway.Close()
	for _, command := range []string{"session list", "session list --json", "status", "events", "volume list"} {
		_, warning, code := weir(t.Context(), command)
		expectText(t, warning, "leaves out the gateway", "systemctl status weir-gateway")
		if code != exit.OK {
			t.Errorf("weir %s: exit code %d", command, code)
		}
	}
}
