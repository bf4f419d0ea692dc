package releasetest

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var writeReleased = flag.Bool("write-released", false, "store what the newest release writes in testdata/released")

func archive(version, name string) string {
	return filepath.Join("testdata", "released", version+"-"+name+".tar.zst")
}

// Store archives the members of dir as data of the newest release, if the flag -write-released is
// set. The members may include options of tar.
func Store(t *testing.T, name, dir string, members ...string) {
	t.Helper()
	if *writeReleased {
		version := harness.NewestRelease().Version

		// The long window finds the copies of a disk's content in logs, packs and images.
		args := []string{"tar", "-I", "zstd -15 --long", "--sparse", "--exclude=run", "-cf", archive(version, name), "-C", dir}
		_, err := harness.Run(t.Context(), append(args, members...)...)
		must(t, err)
	}
}

// Unpack unpacks the given members of an archive into dir, or all members if none are given.
func Unpack(t *testing.T, version, name, dir string, members ...string) {
	t.Helper()
	testenv.Need(t, "tar", "zstd")
	must(t, os.MkdirAll(dir, 0o700))
	args := []string{"tar", "--zstd", "-xf", archive(version, name), "-C", dir}
	_, err := harness.Run(t.Context(), append(args, members...)...)
	must(t, err)
}

// Renew makes unpacked certificates and their authority valid now, whenever the archive was made.
// All paths are below dir.
func Renew(t *testing.T, dir, authority string, identities ...string) {
	t.Helper()
	own := certs.Own{Authority: filepath.Join(dir, authority)}
	for _, identity := range identities {
		own.Identities = append(own.Identities, filepath.Join(dir, identity))
	}
	must(t, own.Redate(time.Now()))
}
