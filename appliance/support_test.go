package appliance

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/monitor/support"
)

// TestSupportBundle configures a secret of each kind. Neither the secrets nor any private file of
// the data directory may appear in the bundle.
func TestSupportBundle(t *testing.T) {
	const chap, hook, user, argument = "chap-secret-4711", "hook-path-0815", "nbd-user-pass", "vault-token-1234"
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	c.Alerts.Webhooks = []config.Webhook{{URL: "http://127.0.0.1:1/" + hook + "?key=" + hook}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	rule(t, s, api.Access{Users: []api.AccessUser{{Name: "alice", Secret: chap}}})
	s.proc.Event("info", "test", "disk NBD://alice:p@"+user+"@host/x and token "+s.adminPort.Token+" and Authorization: Bearer "+argument)
	c.Encryption.Command = []string{"/usr/bin/vault", argument} // not set in the running system, which would execute it

	if shown := fmt.Sprint(support.Redact(c).Encryption.Command); strings.Contains(shown, argument) {
		t.Errorf("the key's command is shown as %s", shown)
	}

	var b bytes.Buffer
	if err := s.overview.SupportBundle(t.Context(), &b, []byte("metrics\n"), []byte(eventTexts(s))); err != nil {
		t.Fatal(err)
	}

	files := unpackBundle(t, b.Bytes())
	for _, name := range []string{"config.yaml", "metrics.txt", "events.json", "version.json", "status.json", "sessions.json", "alerts.json", "doctor.json",
		"goroutines.txt", "lag.json"} {
		if len(files[name]) == 0 {
			t.Errorf("%s is not in it", name)
		}
	}

	secrets := []string{chap, hook, user, argument, s.adminPort.Token}
	for path, content := range privateFiles(t, c.Data) {
		if len(content) >= 16 {
			secrets = append(secrets, content)
			t.Logf("secret file %s", path)
		}
	}

	if len(secrets) < 8 {
		t.Errorf("only %d secrets were found in the data directory", len(secrets))
	}

	for name, content := range files {
		for _, secret := range secrets {
			if strings.Contains(content, secret) {
				t.Errorf("%s holds a secret: %.20q…", name, secret)
			}
		}
	}
}

func eventTexts(s *System) string {
	var out []string
	for _, e := range s.proc.EventLog.Since(0) {
		out = append(out, e.Text)
	}
	return strings.Join(out, "\n")
}

// privateFiles returns the keys, tokens and rules in a data directory. For a PEM key it returns a
// line of the body.
func privateFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		name := filepath.Base(path)
		if err != nil || d.IsDir() || !strings.HasSuffix(name, ".key") && !slices.Contains([]string{"key", "token", "users.json", "tokens.json"}, name) {
			return err
		}
		b, err := os.ReadFile(path)
		text := strings.TrimSpace(string(b))
		if lines := strings.Split(text, "\n"); strings.HasPrefix(text, "-----BEGIN") && len(lines) > 2 {
			text = lines[1]
		}
		out[path] = text
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func unpackBundle(t *testing.T, b []byte) map[string]string {
	t.Helper()
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}

	out := map[string]string{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}

		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}

		out[filepath.Base(h.Name)] = string(content)
	}
}
