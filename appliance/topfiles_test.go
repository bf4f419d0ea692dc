package appliance

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestTopFiles writes an ext4 file system with a random file and a text file. They are listed by
// replication cost, and the costs add up to the size of the volume's packs.
func TestTopFiles(t *testing.T) {
	dir, size := t.TempDir(), int64(16<<20)
	noise := make([]byte, 2<<20)
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range noise {
		noise[i] = byte(rnd.Uint32())
	}

	for name, content := range map[string]string{
		"media": string(noise),
		"empty": "",
		"text":  strings.Repeat("some text ", 20000),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	path := fstest.Empty(t, size)
	fstest.Tool(t, "e2fsprogs", "mke2fs", "-q", "-t", "ext4", "-d", dir, path)
	image, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: config.Size(size), BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	conn := dial(t, s, "v")
	defer conn.Close()

	if err := conn.WriteAt(image, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := s.verifier.Wait(ctx, "v", func(api.Progress) {}); err != nil {
		t.Fatal(err)
	}

	top, err := s.inspector.TopFiles(ctx, "v", 3)
	if err != nil || len(top.Files) != 3 || top.Omitted == 0 || len(top.Elsewhere) == 0 || top.Forgotten != 0 {
		t.Fatalf("%+v, %v", top, err)
	}

	// A chunk's cost is divided by length among its contents, so a little of the file's cost may go
	// to a neighbour.
	if f := top.Files[0]; f.Path != "/media" || f.Inode < 11 || f.Wire < 2<<20-100<<10 || f.Changed < 2<<20-20000 || len(f.Classes) != 2 || f.Classes[1].Class != "LargeData" {
		t.Errorf("the dearest file is %+v", f)
	}

	for i := range top.Files {
		if f := top.Files[i]; i > 0 && (f.Wire > top.Files[i-1].Wire || f.Wire > 100<<10) {
			t.Errorf("place %d: %+v", i, f)
		}
	}

	if top.Wire < 2<<20 || top.Wire > 3<<20 || top.Changed < 2<<20+100000 {
		t.Errorf("all together %d on the wire, %d changed", top.Wire, top.Changed)
	}
}
