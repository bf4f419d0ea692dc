package daemon

import (
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/tests/testenv"
)

func TestApplianceMayGoBackUntilItsVersionIsSettled(t *testing.T) {
	p := &Process{Config: config.Config{Data: t.TempDir()}, Log: slog.New(slog.DiscardHandler)}
	if p.MayGoBack() {
		t.Error("a computer that is no appliance may go back")
	}

	socket := filepath.Join(t.TempDir(), "s")
	t.Setenv("WEIR_SYSTEM_SOCKET", socket)
	if !p.MayGoBack() || p.nextVersionIsRunning(t.Context()) {
		t.Error("the version is settled without an answer of the maintenance service")
	}

	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var versions atomic.Pointer[api.SystemVersions]
	service := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.System{Versions: *versions.Load()})
	})}}
	service.Start()
	defer service.Close()

	for _, v := range []api.SystemVersions{{Running: "2", Next: "2", OnTrial: true}, {Running: "2", Next: "1"}} {
		versions.Store(&v)
		if p.nextVersionIsRunning(t.Context()) {
			t.Errorf("%+v counts as settled", v)
		}
	}

	versions.Store(&api.SystemVersions{Running: "2", Next: "2"})
	p.WatchVersion()
	defer p.Closers.Close()
	testenv.Until(t, "the version is settled", func() bool { return !p.MayGoBack() })
}

func TestKeyedDataNeedsThisRelease(t *testing.T) {
	p, other := &Process{Config: config.Config{Data: t.TempDir()}}, t.TempDir()
	if oldest := OldestRelease(other, p.Config.Data); oldest != release.OldestPeer {
		t.Errorf("without a key: %s", oldest)
	}
	if err := p.MarkKeyed(); err != nil || OldestRelease(other, p.Config.Data) != release.FirstKeyed {
		t.Errorf("the mark has no effect: %v", err)
	}
}
