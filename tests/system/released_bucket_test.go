package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// sharedBucket describes a `weir up` with a bucket. The group web has uploaded blocks, to which it
// and the group db refer.
type sharedBucket struct {
	Data, Objects string // directories
	Cluster       string
	Points        map[string]string // the hash of each VOLUME@SNAPSHOT
}

// TestReleasedSharedBucket reads all snapshots with the data directory of a release, and with one
// that is recovered from its bucket alone.
//
//weir:extra
func TestReleasedSharedBucket(t *testing.T) {
	fixture := releasetest.Fixture[sharedBucket]{Name: "shared-bucket", Since: "0.4.0"}
	fixture.Record(t, recordSharedBucket)

	fixture.Open(t, func(t *testing.T, m sharedBucket) {
		ctx := testContext(t, 5*time.Minute)
		spec := bucketUpSpec(t, m.serveCopy(t))
		spec.Data = m.Data
		up := start(t, ctx, spec)
		checkPoints(t, up, m.Points)
		verified(t, ctx, up)
		weir(t, ctx, up, "scrub")

		dir, settings := t.TempDir(), bucketSettings(t, m.serveCopy(t))
		spec = harness.Spec{
			Binary: weirBinary,
			Data:   filepath.Join(dir, "data"),
			Log:    filepath.Join(dir, "log"),
			Args:   []string{"provider", "--config", settings, "--listen", testenv.Address(t), "--admin", "127.0.0.1:0"},
		}

		run(t, ctx, weirBinary, "provider", "recover", "--data", spec.Data, "--config", settings, "--name", "p1", "--cluster", m.Cluster)
		checkPoints(t, start(t, ctx, spec), m.Points)
	})
}

// serveCopy starts an S3 server with the objects as the release has left them.
func (m sharedBucket) serveCopy(t *testing.T) *buckettest.Server {
	bucket := buckettest.StartServer(t)
	if err := os.CopyFS(bucket.Folder(), os.DirFS(m.Objects)); err != nil {
		t.Fatal(err)
	}
	return bucket
}

func recordSharedBucket(t *testing.T) sharedBucket {
	ctx, bucket := testContext(t, 15*time.Minute), buckettest.StartServer(t)
	up, shared := start(t, ctx, bucketUpSpec(t, bucket)), pattern(1, 256<<10)
	m := sharedBucket{Data: up.Data, Objects: bucket.Folder(), Points: map[string]string{}}

	awaitUpload := func() {
		testenv.Eventually(t, "the bucket has all content and all lists of points", func() error {
			b, err := bucketOf(ctx, up)
			if err == nil && (b.UntoldGroups > 0 || b.WaitingBytes > 0 || b.Objects == 0) {
				err = fmt.Errorf("%+v", b)
			}
			return err
		})
	}

	for i, name := range []string{"web", "db"} {
		weir(t, ctx, up, "group", "create", name)
		weir(t, ctx, up, "volume", "create", name, "1M", "--group", name)

		model := make([]byte, 1<<20)
		snapshot := func(point string, off int, data []byte) {
			c := dialNBD(t, up, name)
			if err := errors.Join(c.WriteAt(data, int64(off), true), c.Close()); err != nil {
				t.Fatal(err)
			}
			weir(t, ctx, up, "snapshot", "create", name+"@"+point)
			copy(model[off:], data)
			m.Points[name+"@"+point] = releasetest.Hash(model)
			awaitUpload()
			testenv.Progress(t, "%s@%s is in the bucket", name, point)
		}

		snapshot("first", i*12<<10, shared)
		snapshot("overwritten", 100<<10, textBlocks(name))
		snapshot("copied", 600<<10, shared)
	}

	if err := up.Stop(); err != nil {
		t.Fatal(err)
	}
	if stored := bucket.Bytes("/packs/"); stored < int64(len(shared)) || stored > int64(len(shared))*3/2 {
		t.Fatalf("the objects have %d bytes, want one copy of the %d shared bytes", stored, len(shared))
	}

	prefix, _, _ := strings.Cut(bucket.Objects("/packs/")[0], "/packs/")
	m.Cluster = filepath.Base(prefix)
	return m
}
