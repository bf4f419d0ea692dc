package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/release"
)

// protectedServers keeps the settings of machines, and the latest write.
type protectedServers struct {
	protections
	mu       sync.Mutex
	machines map[string]api.Protection
	written  []byte
}

func (f *protectedServers) Protection(machine string) (api.Protection, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p, ok := f.machines[machine]; ok {
		return p, nil
	}
	return api.Protection{}, api.ErrNotFound
}

func (f *protectedServers) set(p api.Protection) (api.Protection, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machines[p.Machine] = p
	return p, nil
}

func (f *protectedServers) StartProtection(_ context.Context, machine string, in api.ProtectionStart) (api.Protection, error) {
	return f.set(api.Protection{
		Machine:            machine,
		ProtectionSettings: in.ProtectionSettings,
		State:              api.ProtectionWaiting,
	})
}

func (f *protectedServers) StopProtection(_ context.Context, machine string) (api.Protection, error) {
	return f.set(api.Protection{Machine: machine, State: api.ProtectionStopped})
}

func (f *protectedServers) Report(_ context.Context, machine string, _ api.ProtectorReport) (orders api.ProtectorOrders, err error) {
	p, err := f.Protection(machine)
	if p.Ended() {
		orders.Stop = p.State
	}
	return orders, err
}

func (f *protectedServers) WriteRound(_ context.Context, at api.RoundDiskName, p []byte, off int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.written = append(fmt.Appendf(nil, "%v %d ", at, off), p...)
	return nil
}

// serversOverTLS returns an admin port with TLS, and a function that enrolls a machine and connects
// as its agent.
func serversOverTLS(t *testing.T) (*Server, *protectedServers, func(machine string) (api.Enrollment, *client.Client)) {
	f, b, port := &protectedServers{machines: map[string]api.Protection{}}, backendOf(newFake()), httptest.NewUnstartedServer(nil)
	b.Protections = f

	s, err := New(Options{
		Backend:  b,
		EventLog: NewEventLog(),
		Logger:   slog.New(slog.DiscardHandler),
		Gate:     testGate(t),
		Dir:      t.TempDir(),
		Endpoint: Endpoint{Certificate: func() []byte {
			return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: port.Certificate().Raw})
		}},
	})
	if err != nil {
		t.Fatal(err)
	}

	port.Config.Handler = s.Handler()
	port.StartTLS()

	t.Cleanup(func() {
		port.Close()
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})

	admin, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "admin", Role: calls.Admin})
	if err != nil {
		t.Fatal(err)
	}

	return s, f, func(machine string) (e api.Enrollment, agent *client.Client) {
		w := exchange(s, admin.Secret, http.MethodPost, calls.Root+"/protections/"+machine+"/enrollment", `{"every_seconds": 5, "gateway": "`+port.URL+`"}`)
		err := json.Unmarshal(w.Body.Bytes(), &e)
		if err == nil {
			agent, err = client.New(client.Options{Address: e.Gateway, Token: e.Secret, Fingerprint: e.Fingerprint})
		}
		if err != nil || w.Code != http.StatusCreated {
			t.Fatal(err, w.Body)
		}
		t.Cleanup(agent.Close)
		return e, agent
	}
}

func exchange(s *Server, token, method, path, body string) *httptest.ResponseRecorder {
	req, w := httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body)), httptest.NewRecorder()
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set(release.Header, release.Greeting)
	s.Handler().ServeHTTP(w, req)
	return w
}

func TestServerTokenOpensOnlyItsOwnMachine(t *testing.T) {
	s, _, enroll := serversOverTLS(t)
	db, _ := enroll("db")
	enroll("web")

	for _, r := range s.dispatcher.routes {
		r.serve = func(context.Context, any, func(api.Progress)) (any, error) { return nil, api.ErrUnsupported }
		r.write = func(http.ResponseWriter, *http.Request, any) error { return api.ErrUnsupported }
	}

	var admitted []string
	for _, c := range calls.All() {
		for _, name := range []string{"db", "web", "DB", "db2", "db%2Fweb"} {
			if w := exchange(s, db.Secret, c.Method, c.PathWith(func(string) string { return name }), "{}"); w.Code != http.StatusForbidden {
				admitted = append(admitted, c.ID+" "+name)
			}
		}
	}

	slices.Sort(admitted)
	if got, want := strings.Join(admitted, ", "), "abortRound db, beginRound db, reportProtector db, roundHashes db, sealRound db, "+
		"startProtection db, stopProtection db, writeRound db, zeroRound db"; got != want {
		t.Errorf("admitted: %s\nwant:     %s", got, want)
	}

	paths := []string{"/metrics", calls.Root + "/openapi.json"}
	for _, page := range s.site.Routes() {
		if !strings.HasPrefix(page.Path, "/assets/") {
			paths = append(paths, wildcard.ReplaceAllString(strings.TrimSuffix(page.Path, "{$}"), "db"))
		}
	}

	for _, path := range paths {
		if w := exchange(s, db.Secret, http.MethodGet, path, ""); w.Code != http.StatusForbidden {
			t.Errorf("GET %s: %d, want 403", path, w.Code)
		}
	}
}

func TestLifeOfAServerToken(t *testing.T) {
	s, f, enroll := serversOverTLS(t)
	ctx, db := t.Context(), calls.OfMachine{Machine: "db"}

	expect := func(step string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", step, err, want)
		}
	}

	report := func(agent *client.Client, removed bool) error {
		_, err := client.Do(ctx, agent, calls.ReportProtector, calls.ReportProtectorIn{OfMachine: db, Body: api.ProtectorReport{Removed: removed}})
		return err
	}

	start := func(agent *client.Client) (api.Protection, error) {
		return client.Do(ctx, agent, calls.StartProtection, calls.StartProtectionIn{
			OfMachine: db,
			Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer}},
		})
	}

	_, replaced := enroll("db")
	e, agent := enroll("db")
	expect("the replaced token", report(replaced, false), api.ErrUnauthorized)

	if p, err := start(agent); err != nil || p.Every != 5 {
		t.Errorf("the agent's installation: %v, every %v s, want the 5 s of the enrollment", err, p.Every)
	}

	for every, want := range map[float64]error{4: nil, 6: api.ErrForbidden} {
		_, err := client.Do(ctx, agent, calls.StartProtection, calls.StartProtectionIn{
			OfMachine: db,
			Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer, Every: every}},
		})
		expect(fmt.Sprint("the agent sets an interval of ", every), err, want)
	}

	entries, err := s.audit.page(audit.Filter{}, 100)
	if text, _ := json.Marshal(entries); err != nil || !bytes.Contains(text, []byte(e.Fingerprint)) || bytes.Contains(text, []byte(e.Secret)) {
		t.Errorf("the audit log lacks the enrollment, or has its secret: %s, %v", text, err)
	}

	write := calls.WriteRoundIn{
		OfRound: calls.OfRound{Machine: "db", Round: "1"},
		Disk:    "sda",
		Off:     512,
		Body:    bytes.Repeat([]byte{0xff, ','}, api.RoundWriteMax/2),
	}

	_, err = client.Do(ctx, agent, calls.WriteRound, write)
	if f.mu.Lock(); err != nil || !bytes.Equal(f.written, append([]byte("{db 1 sda false false} 512 "), write.Body...)) {
		t.Errorf("the largest write: %v, %.40q", err, f.written)
	}
	f.mu.Unlock()

	if w := exchange(s, e.Secret, http.MethodPost, calls.Root+"/protections/db/rounds/1/disks/sda/data", string(write.Body)+"x"); w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("a larger write: %d", w.Code)
	}

	_, err = client.Do(ctx, agent, calls.StopProtection, db)
	expect("stopping", err, nil)
	_, err = start(agent)
	expect("starting again", err, api.ErrForbidden)
	expect("confirming the removal", report(agent, true), nil)
	expect("the token after the removal", report(agent, false), api.ErrUnauthorized)
}

func TestAddressForAServer(t *testing.T) {
	tls := func() []byte { return nil }
	for _, c := range []struct {
		port        Endpoint
		given, want string
	}{
		{Endpoint{"gw:8480", tls}, "", "https://gw:8480"},
		{Endpoint{"127.0.0.1:8480", tls}, "192.0.2.1:443", "https://192.0.2.1:443"},
		{Endpoint{"127.0.0.1:8480", nil}, "https://proxy.example/", "https://proxy.example"},
		{Endpoint{"127.0.0.1:8480", tls}, "", "cannot reach"},
		{Endpoint{"gw:8480", nil}, "gw:8480", "only over TLS"},
		{Endpoint{"gw:8480", tls}, "http://gw:8480", "neither"},
	} {
		if got, err := c.port.url(c.given); got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s, %q: %q, %v; want %q", c.port.Address, c.given, got, err, c.want)
		}
	}
}
