package server

import (
	"encoding/pem"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/tests/testenv"
)

func (s fakeServer) files() (paths []string) {
	s.must(fs.WalkDir(os.DirFS(s.Root), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && (!d.IsDir() || strings.Contains(path, "weir")) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// A script stands in for systemctl, because the real one would change the machine that runs the
// test.
func TestRemoveLeavesNothing(t *testing.T) {
	for _, inCopy := range []bool{false, true} {
		requests := make(chan string, 10)
		gateway := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(release.Header, release.Greeting)
			requests <- r.Method + " " + r.URL.Path
			_, _ = w.Write([]byte("{}"))
		}))
		defer gateway.Close()

		s := newFakeServer(t)
		s.put("/", "run/systemd/system/x", "", "etc/systemd/system/x", "", "proc/self/exe", "#!/bin/sh", "calls", "",
			"bin/systemctl", "#!/bin/sh\necho \"$1\" >>'"+s.Path("/calls")+"'")
		before := s.files()

		s.must(installation{
			Identity: s.Identity(),
			Settings: Settings{
				Machine:     "db",
				Gateway:     gateway.URL,
				Token:       "secret",
				Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: gateway.Certificate().Raw})),
			},
		}.save(s.Host))

		s.must(installUnit(t.Context(), s.Host))
		s.put(pinDir, "marks", "", "link0", "")
		if info, err := os.Stat(s.Path(settingsFile)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the file with the token: %v, %v", info, err)
		}

		want := []string{"GET /healthz", "DELETE /api/v1/protections/db", "POST /api/v1/protections/db/report"}
		if inCopy { // removing the agent from a copy must not stop the protection of the original
			s.put("/", "sys/class/dmi/id/product_uuid", "other")
			want = nil
		}

		removed, err := remove(t.Context(), s.Host)
		if err != nil || removed != (Removed{Machine: "db", Copy: inCopy}) {
			t.Errorf("got %+v, %v", removed, err)
		}
		if again, err := remove(t.Context(), s.Host); err != nil || again != (Removed{}) {
			t.Errorf("a second time: %+v, %v", again, err)
		}
		if left := slices.DeleteFunc(s.files(), func(p string) bool { return slices.Contains(before, p) }); len(left) > 0 {
			t.Errorf("left behind: %q", left)
		}

		calls, _ := os.ReadFile(s.Path("/calls"))
		if got := strings.Join(strings.Fields(string(calls)), " "); got != "daemon-reload enable restart stop disable daemon-reload" {
			t.Errorf("systemctl: %s", got)
		}

		var got []string
		for len(requests) > 0 {
			got = append(got, <-requests)
		}

		if !slices.Equal(got, want) {
			t.Errorf("requests: %q, want %q", got, want)
		}
	}
}

func TestSystemdAcceptsTheUnit(t *testing.T) {
	testenv.Need(t, "systemd-analyze")
	path := t.TempDir() + "/" + Unit
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(unitText, programFile, "/bin/true")), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("systemd-analyze", "verify", path).CombinedOutput(); err != nil || strings.Contains(string(out), Unit) {
		t.Errorf("%v: %s", err, out)
	}
}
