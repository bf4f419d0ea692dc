package appliance

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/intercept/durable"
)

// A client that pins a fingerprint connects with the printed one, and with no other.
func TestAdminFingerprint(t *testing.T) {
	c := testConfig(t)
	c.AdminTLS = "on"
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	print := s.Ready().Fingerprint
	d, err := runfile.InDir(c.Data)
	if err != nil || certs.Fingerprint(d.Certificate) != print || len(print) != 64 {
		t.Fatalf("printed %q, %v", print, err)
	}

	wrong := strings.Repeat("0", 64)
	for fingerprint, ok := range map[string]bool{
		print:                              true,
		"SHA256:" + strings.ToUpper(print): true,
		print[:2] + ":" + print[2:]:        true,
		wrong:                              false,
	} {
		a, err := adminclient.New(adminclient.Options{
			Address:     s.Addresses().Admin,
			Fingerprint: fingerprint,
			Token:       d.Token,
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Status(t.Context()); (err == nil) != ok {
			t.Errorf("%s: %v", fingerprint, err)
		}

		a.Close()
	}

	for _, bad := range []string{"x", print[:62], print + "00"} {
		if _, err := adminclient.New(adminclient.Options{Address: s.Addresses().Admin, Fingerprint: bad}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// A replaced certificate is used for the next connection, and local commands keep working. An
// invalid certificate file is ignored.
func TestAdminCertificateIsReadAgain(t *testing.T) {
	c := testConfig(t)
	dir := t.TempDir()
	c.AdminTLSCert, c.AdminTLSKey = certs.WebFiles(dir)

	first, err := certs.OpenWeb(durable.Files{}, dir, []string{"127.0.0.1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	if got := served(t, s); got != first.Fingerprint {
		t.Errorf("serves %s, want %s", got, first.Fingerprint)
	}
	if err := os.WriteFile(c.AdminTLSCert, []byte("rubbish"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := served(t, s); got != first.Fingerprint {
		t.Errorf("with rubbish in the file it serves %s, want %s", got, first.Fingerprint)
	}

	other := t.TempDir()
	second, err := certs.OpenWeb(durable.Files{}, other, []string{"127.0.0.1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	cert, key := certs.WebFiles(other)
	for from, to := range map[string]string{key: c.AdminTLSKey, cert: c.AdminTLSCert} {
		b, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if got := served(t, s); got != second.Fingerprint {
		t.Errorf("serves %s, want %s", got, second.Fingerprint)
	}

	a, err := adminclient.New(adminclient.Options{Data: c.Data})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()

	if _, err := a.Status(t.Context()); err != nil {
		t.Errorf("a command after the change: %v", err)
	}
	if b, err := os.ReadFile(filepath.Join(c.Data, "run", "admin.crt")); err != nil || certs.Fingerprint(b) != second.Fingerprint {
		t.Errorf("the run file is of another certificate, %v", err)
	}
}

// served returns the fingerprint of the admin port's current certificate.
func served(t *testing.T, s *System) string {
	t.Helper()
	conn, err := tls.Dial("tcp", s.Addresses().Admin, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	sum := sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw)
	return hex.EncodeToString(sum[:])
}

// The printed setup link shows the form with the token until the first user is created.
func TestSetupLink(t *testing.T) {
	c := testConfig(t)
	s := start(t, api.RoleAll, c)
	link := s.Ready().Setup
	resp, err := http.Get(link)
	if err != nil {
		t.Fatal(err)
	}

	b, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	_, token, ok := strings.Cut(link, "token=")
	if err != nil || !ok || resp.StatusCode != 200 || !strings.Contains(string(b), token) {
		t.Errorf("%s: %d, %v", link, resp.StatusCode, err)
	}

	a, err := adminclient.New(adminclient.Options{Data: c.Data})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()

	if _, err := a.CreateUser(t.Context(), api.UserCreate{
		Name:     "adam",
		Role:     "admin",
		Password: "correct horse battery",
	}); err != nil {
		t.Fatal(err)
	}

	http.DefaultClient.CloseIdleConnections()
	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	if s.Ready().Setup != "" {
		t.Errorf("a link although there is a user: %s", s.Ready().Setup)
	}
}
