package recovery

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/manifest"
)

type watchedBucket struct {
	manifest.Bucket
	beforeRead func()
}

func (b watchedBucket) Manifest(ctx context.Context, name string) ([]byte, error) {
	b.beforeRead()
	return b.Bucket.Manifest(ctx, name)
}

// Another node replaces a manifest before its first or second part is read, and again before the rebuild uses it.
func TestManifestIsReplacedDuringARebuild(t *testing.T) {
	for replacedAt := 1; replacedAt <= 2; replacedAt++ {
		b, err := bucket.New(bucket.Options{Client: buckettest.New(), Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Tries: 1})
		if err != nil {
			t.Fatal(err)
		}
		g, dir, reads := ident.GroupID{UUID: ident.UUID{2}}, t.TempDir(), 0
		replace := func(content string) {
			w, err := manifest.NewWriter(t.Context(), b, g, ident.UUID{3}, nil)
			if err == nil {
				_, err = io.WriteString(w, content)
				err = errors.Join(err, w.Finish([]byte(content)))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		replace("first")
		p := &manifests{spool: newSpool(watchedBucket{b, func() {
			if reads++; reads == replacedAt {
				replace("second")
			}
		}}, dir, slog.Default())}
		t.Cleanup(p.close)
		if err := p.open(t.Context(), g, false); err != nil {
			t.Fatal(err)
		}
		replace("third")
		if points, err := io.ReadAll(p.readers[0]); err != nil || string(points) != "second" || string(p.readers[0].About) != "second" {
			t.Errorf("the manifest has the points %q and the description %q: %v", points, p.readers[0].About, err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("a crash would leave %v", left)
		}
	}
}
