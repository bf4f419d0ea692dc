package system

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var writeReleased = flag.String("write-released", "", "the upgrade tests store what release `VERSION` has written in testdata/released")

// releasesSince returns the given release and all later ones.
func releasesSince(version string) []harness.Release {
	all := harness.Releases()
	return all[slices.IndexFunc(all, func(r harness.Release) bool { return r.Version == version }):]
}

// releasedBinary returns the program of a release. The first call may download modules, so it must be made outside a test network.
func releasedBinary(t *testing.T, release harness.Release) string {
	t.Helper()
	testenv.Need(t, "git", "tar")
	binary, err := release.Build(testContext(t, 15*time.Minute), &progressLog{t: t, source: "go build"})
	if errors.Is(err, harness.ErrNoHistory) {
		testenv.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

func releasedArchive(version, name string) string {
	return filepath.Join("testdata", "released", version+"-"+name+".tar.zst")
}

// storeReleased archives the members of dir if the flag -write-released names the version.
func storeReleased(t *testing.T, version, name, dir string, members ...string) {
	t.Helper()
	if *writeReleased == version {
		args := []string{"tar", "--zstd", "--sparse", "--exclude=run", "-cf", releasedArchive(version, name), "-C", dir}
		run(t, t.Context(), append(args, members...)...)
	}
}

// unpackReleased unpacks an archive into dir.
func unpackReleased(t *testing.T, version, name, dir string) {
	t.Helper()
	testenv.Need(t, "tar", "zstd")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	run(t, t.Context(), "tar", "--zstd", "-xf", releasedArchive(version, name), "-C", dir)
}

// renewReleased renews unpacked certificates, which expire two years after their archive was made. All paths are below dir.
func renewReleased(t *testing.T, dir, authority string, identities ...string) {
	t.Helper()
	ca, err := certs.OpenAuthority(filepath.Join(dir, authority))
	if err != nil {
		t.Fatal(err)
	}
	for _, identity := range identities {
		if _, err := ca.RenewIn(filepath.Join(dir, identity), time.Now()); err != nil {
			t.Fatal(err)
		}
	}
}
