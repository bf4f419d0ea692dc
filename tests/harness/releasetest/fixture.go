package releasetest

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	root     = "/tmp/released" // short enough for virttest.Dir
	manifest = root + "/manifest.json"
)

// Fixture is an archive of all temporary directories of a test that ran a released binary. The
// stored files name absolute paths, so they are unpacked where they were written, in a mount
// namespace of the test's own.
//
// M is the manifest, which holds the paths and hashes that the test needs. It is stored as JSON, so
// its fields must keep their names.
type Fixture[M any] struct {
	Name  string
	Since string // the first release that has it
	Until string // the last one; empty if every later release has it
}

func (f Fixture[M]) releases() []harness.Release {
	all := Since(f.Since)
	if f.Until == "" {
		return all
	}
	return all[:len(all)-len(Since(f.Until))+1]
}

// Record creates the archive of the newest release if the flag -write-released is set. Within
// write, harness.Build returns the released binary. write must end all processes that could still
// change the files.
func (f Fixture[M]) Record(t *testing.T, write func(*testing.T) M) {
	if !*writeReleased {
		return
	}

	t.Run("record", func(t *testing.T) {
		if !Isolate(t, Binary(t), root) {
			return
		}

		t.Setenv("TMPDIR", root)
		t.Setenv("GOTMPDIR", root)
		text, err := json.MarshalIndent(write(t), "", "\t")
		must(t, err)
		must(t, os.WriteFile(manifest, text, 0o600))
		if t.Failed() {
			return
		}

		// The daemons' output, and libvirt's cache and runtime state, describe the computer that
		// made the archive.
		Store(t, f.Name, root, "--anchored", "--no-wildcards-match-slash",
			"--exclude=./*/*log", "--exclude=./*/*/*log", "--exclude=./*/cache", "--exclude=./*/libvirt", ".")
	})
}

// Open runs check on a new copy of each release's archive.
func (f Fixture[M]) Open(t *testing.T, check func(*testing.T, M)) {
	testenv.Need(t, "tar", "zstd")
	binary, err := harness.Build(t.Context())
	must(t, err)

	for _, release := range f.releases() {
		t.Run(release.Version, func(t *testing.T) {
			if !Isolate(t, binary, root) {
				return
			}
			Unpack(t, release.Version, f.Name, root)
			var m M
			text, err := os.ReadFile(manifest)
			must(t, errors.Join(err, json.Unmarshal(text, &m)))
			check(t, m)
		})
	}
}

// Isolate runs the calling test again in its own mount and network namespaces, and returns false
// when that run has ended. In that run, it returns true, dir is an empty directory that no other
// test sees, harness.Build returns binary, and the network has the given machines.
func Isolate(t *testing.T, binary, dir string, machines ...string) bool {
	t.Helper()
	testenv.Need(t, "ip")
	testenv.NeedRoot(t, "create namespaces")

	if harness.InHub() == nil {
		hubtest.Rerun(t, t.Context(), binary, machines...)
		return false
	}

	private, err := os.MkdirTemp("", "released") // t.TempDir would fix the place of the test's later directories
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(private)) })

	// The mount point stays, because removing it would detach the mounts of parallel tests.
	must(t, os.MkdirAll(dir, 0o755))
	must(t, syscall.Mount(private, dir, "", syscall.MS_BIND, ""))
	return true
}

// Hash returns the first 16 hexadecimal digits of the SHA-256 of content.
func Hash(content []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(content)) }
