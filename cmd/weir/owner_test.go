package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/tests/testenv"
)

// A command that root runs on the service's directory leaves files that the service can read.
func TestFilesBelongToTheDirectorysOwner(t *testing.T) {
	testenv.NeedRoot(t, "act as another user")
	const nobody = 65534
	dir := t.TempDir()
	t.Chdir(dir)

	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ owned, command string }{
		{"first", "cluster init --data first --name p1"},
		{"issued", "cert issue --ca first/certs --out issued/certs --role gateway --name gw"},
		{"", "backup config config.tar --data first"},
		{"restored", "backup restore config.tar --data restored"},
	} {
		if c.owned != "" {
			if err := errors.Join(os.Mkdir(c.owned, 0o750), os.Chown(c.owned, nobody, nobody)); err != nil {
				t.Fatal(err)
			}
		}

		var out bytes.Buffer
		if code := run(strings.Fields(c.command), &out, &out); code != exit.OK {
			t.Fatalf("weir %s: exit code %d: %s", c.command, code, &out)
		}
		if c.owned == "" {
			continue
		}

		keys := 0
		err := filepath.Walk(c.owned, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != nobody {
				t.Errorf("weir %s: %s belongs to root", c.command, path)
			}
			keys += strings.Count(path, "node.key")
			return err
		})
		if err != nil || keys != 1 {
			t.Errorf("weir %s: %d keys, %v; want one", c.command, keys, err)
		}
	}
}
