package doctor

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// worst returns the level of a check's first finding that contains text.
func worst(t *testing.T, all []Finding, check, text string) string {
	t.Helper()
	for _, f := range all {
		if f.Check == check && strings.Contains(f.Text, text) {
			if f.Level != OK && f.Level != Note && f.Action == "" {
				t.Errorf("%+v says nothing to do", f)
			}
			return f.Level
		}
	}
	t.Errorf("no finding of %s with %q in %+v", check, text, all)
	return ""
}

func TestExamine(t *testing.T) {
	c := config.Default()
	c.Data = t.TempDir()
	if err := os.Chmod(c.Data, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(c.Data, "x.key"), nil, 0o644); err != nil {
		t.Fatal(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()

	c.NBD, c.Admin, c.ISCSI, c.Listen = l.Addr().String(), "127.0.0.1:0", "192.0.2.1:1", "off"
	late := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat))
	}))
	defer late.Close()

	same := httptest.NewTLSServer(http.NotFoundHandler())
	defer same.Close()

	all := Examine(t.Context(), Options{Config: c, Peers: []string{late.URL, same.URL, "http://127.0.0.1:1"}})
	for _, want := range []struct{ check, text, level string }{
		{"kernel", "Linux", OK}, {"limits", "open files", ""}, {"modules", "nbd", ""},
		{"ports", "nbd: " + c.NBD, Warning}, {"ports", "admin", OK}, {"ports", "iscsi", Error},
		{"clock", late.URL, Warning}, {"clock", same.URL, OK}, {"clock", "127.0.0.1:1", Warning},
		{"disk", "fdatasync", ""}, {"disk", "free of", ""}, {"certificates", "none", Note},
		{"permissions", c.Data + " can be used by others", Warning}, {"permissions", "x.key", Error},
	} {
		if got := worst(t, all, want.check, want.text); want.level != "" && got != want.level {
			t.Errorf("%s, %s: %s, want %s", want.check, want.text, got, want.level)
		}
	}

	if Worst(all) != Error || Worst(nil) != OK {
		t.Error(Worst(all))
	}

	left, err := filepath.Glob(filepath.Join(c.Data, ".weir-doctor-*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestCertificates(t *testing.T) {
	now := time.Now()
	day := 24 * time.Hour
	for want, i := range map[string]certs.Info{
		OK:      {NotBefore: now.Add(-day), NotAfter: now.Add(100 * day)},
		Warning: {NotBefore: now.Add(-day), NotAfter: now.Add(13 * day)},
		Error:   {NotBefore: now.Add(-2 * day), NotAfter: now.Add(-day)},
	} {
		var r report
		r.certificate(i, now)
		if got := Worst(r.findings); got != want {
			t.Errorf("%+v: %s, want %s", i, got, want)
		}
	}
}

func TestThresholds(t *testing.T) {
	for _, tc := range []struct {
		look func(*report)
		want string
	}{
		{func(r *report) { r.files(1024) }, Error}, {func(r *report) { r.files(10000) }, Warning}, {func(r *report) { r.files(1 << 20) }, OK},
		{func(r *report) { r.space(dataSpace(1 << 29)) }, Error}, {func(r *report) { r.space(dataSpace(2 << 30)) }, Warning},
		{func(r *report) { r.space(dataSpace(1 << 39)) }, OK},
		{func(r *report) { r.outage(api.Space{FreeBytes: 8 << 30, OutageBytes: 9 << 30}) }, Warning},
		{func(r *report) { r.outage(api.Space{FreeBytes: 8 << 30, OutageBytes: 7 << 30}) }, OK},
	} {
		var r report
		tc.look(&r)
		if got := Worst(r.findings); got != tc.want {
			t.Errorf("%+v, want %s", r.findings, tc.want)
		}
	}
}

func dataSpace(free uint64) []api.Space {
	return []api.Space{{Path: "/", Uses: []string{api.SpaceData}, FreeBytes: free, SizeBytes: 1 << 40}}
}

// Without the daemon's configuration, the default addresses are checked, which are on loopback.
func TestPortsOfTheRunningDaemon(t *testing.T) {
	c := config.Default()
	c.Data = t.TempDir()
	c.ISCSI = listenOnLoopback(t).Addr().String()
	c.NBD = listenOnLoopback(t).Addr().String()
	c.Admin = config.Off
	c.Listen = config.Off

	_, port, _ := net.SplitHostPort(c.ISCSI)
	daemon := runfile.Daemon{Addresses: api.Addresses{ISCSI: "[::]:" + port}}
	announced, err := runfile.Announce(c.Data, daemon, func(path string, b []byte) error { return os.WriteFile(path, b, 0o600) })
	if err != nil {
		t.Fatal(err)
	}
	defer announced.Withdraw()

	var r report
	r.ports(c)
	worst(t, r.findings, "ports", c.ISCSI+" is in use by the running daemon")
	worst(t, r.findings, "ports", c.NBD+" is in use by another program")
}
