package browser

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// A TypeScript client that is generated from a daemon's OpenAPI document compiles in strict mode,
// and migrates a volume.
//
//weir:extra
func TestGeneratedClient(t *testing.T) {
	need(t, "qemu-io")
	dir := t.TempDir()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	run := func(args ...string) string {
		t.Helper()
		out, err := harness.Run(t.Context(), append([]string{"env", "-C", dir}, args...)...)
		must(err)
		return strings.TrimSpace(out)
	}

	modules, err := filepath.Abs("node_modules")
	must(err)
	must(os.Symlink(modules, filepath.Join(dir, "node_modules")))
	must(os.CopyFS(dir, os.DirFS("client")))

	d := start(t, t.Context(), "up", "up", "--volume", "web:16M", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0")
	run("qemu-io", "-f", "raw", "nbd://"+d.Addresses.NBD+"/web", "-c", "write -P 0x5a 0 16M")

	base := "http://" + d.Addresses.Admin + "/api/v1"
	token := run("cat", filepath.Join(d.Data, "run", "token"))
	for name, query := range map[string]string{"whole": "", "direct": "?results=direct"} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/openapi.json"+query, nil)
		must(err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		must(err)
		document, err := io.ReadAll(response.Body)
		must(err)
		must(response.Body.Close())
		must(os.WriteFile(filepath.Join(dir, name+".json"), document, 0o600))
		run("node_modules/.bin/openapi-typescript", name+".json", "--output", name+".ts")
	}

	run("node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "nodenext", "migrate.mts")

	disk := filepath.Join(dir, "web.img")
	const program = `import("./migrate.mjs").then((m) => m.migrate(...process.argv.slice(1))).then(console.log)`
	if got, want := run("node", "--no-warnings", "--eval", program, base, token, disk), "host done "+disk; got != want {
		t.Errorf("the client printed %q, want %q", got, want)
	}

	content, err := os.ReadFile(disk)
	must(err)
	if !bytes.Equal(content, bytes.Repeat([]byte{0x5a}, 16<<20)) {
		t.Error("the destination disk differs from the volume")
	}
}
