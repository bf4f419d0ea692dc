package recovery

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/meta"
)

var testGroup = ident.GroupID{UUID: ident.UUID{2}}

// bucketWithManifest returns a bucket in which one group has a manifest with the points "first".
func bucketWithManifest(t *testing.T, client bucket.Client) *bucket.Bucket {
	t.Helper()
	b, err := bucket.New(bucket.Options{Client: client, Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	replaceManifest(t, b, "first")
	return b
}

func replaceManifest(t *testing.T, b *bucket.Bucket, points string) {
	t.Helper()
	var about bytes.Buffer
	if _, err := meta.New().WriteTo(&about); err != nil {
		t.Fatal(err)
	}
	writeManifest(t, b, points, about.Bytes())
}

func writeManifest(t *testing.T, b *bucket.Bucket, points string, about []byte) {
	t.Helper()
	w, err := manifest.NewWriter(t.Context(), b, testGroup, ident.UUID{3}, nil)
	if err == nil {
		_, err = io.WriteString(w, points)
		err = errors.Join(err, w.Finish(about))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// beforeRead calls f before the nth read of a part of a manifest.
func beforeRead(client *buckettest.Memory, n int, f func()) {
	client.Fault(func(call, name string) error {
		if call == "get" && strings.Contains(name, "/past/") {
			if n--; n == 0 {
				f()
			}
		}
		return nil
	})
}

// openPoints returns the stream from which a rebuild reads the points of the bucket's only group.
func openPoints(t *testing.T, b *bucket.Bucket, dir string, log *slog.Logger) io.Reader {
	t.Helper()
	p, err := openManifests(t.Context(), b, dir, nil, false, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)
	if len(p.index) != 1 {
		t.Fatalf("opened %d manifests; unreadable: %v", len(p.index), p.unreadable)
	}
	return p.index[0].In
}

// Another node replaces a manifest before its first or second part is read, and again before the
// rebuild uses it.
func TestManifestIsReplacedDuringARebuild(t *testing.T) {
	for replacedAt := 1; replacedAt <= 2; replacedAt++ {
		client, dir := buckettest.New(), t.TempDir()
		b := bucketWithManifest(t, client)
		beforeRead(client, replacedAt, func() { replaceManifest(t, b, "second") })
		in := openPoints(t, b, dir, slog.Default())
		replaceManifest(t, b, "third")
		if points, err := io.ReadAll(in); err != nil || string(points) != "second" {
			t.Errorf("the manifest has the points %q: %v", points, err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("a crash would leave %v", left)
		}
	}
}

func TestRebuildContinuesWithoutATemporaryFile(t *testing.T) {
	var log strings.Builder
	in := openPoints(t, bucketWithManifest(t, buckettest.New()), filepath.Join(t.TempDir(), "missing"), slog.New(slog.NewTextHandler(&log, nil)))
	if points, err := io.ReadAll(in); err != nil || string(points) != "first" {
		t.Errorf("the manifest has the points %q: %v", points, err)
	}
	if strings.Count(log.String(), "cannot keep a temporary copy") != 1 {
		t.Errorf("the log should have one warning:\n%s", &log)
	}
}

func TestDescriptionComesFromTheSameManifestAsThePoints(t *testing.T) {
	for replacedAt := 1; replacedAt <= 2; replacedAt++ {
		client := buckettest.New()
		b := bucketWithManifest(t, client)
		beforeRead(client, replacedAt, func() { writeManifest(t, b, "second", []byte("second")) })
		p := &manifests{spool: newSpool(b, t.TempDir(), slog.Default())}
		t.Cleanup(p.close)
		if err := p.open(t.Context(), testGroup, false); err != nil {
			t.Fatal(err)
		}
		if points, err := io.ReadAll(p.readers[0]); err != nil || string(points) != "second" || string(p.readers[0].About) != "second" {
			t.Errorf("the manifest has the points %q and the description %q: %v", points, p.readers[0].About, err)
		}
	}
}
