package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// bucketSettings writes a node configuration file that uses the bucket of s.
func bucketSettings(t *testing.T, s *buckettest.Server) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "provider.yaml")
	text := fmt.Sprintf("encryption: {new_packs: off}\ns3:\n  url: %s\n  credentials: %s\n  lift_after: 1s\n  cache: 64M\n", s.URL(), s.Keys())
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestBucket moves the store packs of a three-node cluster to a real S3 server while hosts write.
// The bucket is configured on one node after another, one node loses its disk, and the bucket has
// an outage. Hosts must see no error, the written data and a snapshot must read back correctly, no
// content may remain on the nodes, and no key may appear in a log or support bundle.
//
//weir:full-only
func TestBucket(t *testing.T) {
	s := buckettest.StartServer(t)
	ctx := testContext(t, 8*time.Minute)
	c := startCluster(t, ctx)
	settings := bucketSettings(t, s)
	content := pattern(31, 1<<20)

	c.underLoad(t, ctx, func() {
		for _, name := range c.names {
			c.restartAt(t, ctx, name, append(slices.Clone(c.nodes[name].Args), "--config", settings))
		}

		testenv.Eventually(t, "objects are in the bucket", func() error {
			if n := len(s.Objects("/packs/")); n < 3 {
				return fmt.Errorf("%d objects", n)
			}
			return nil
		})

		c.loseDisk(t, ctx, c.names[2])
		s.Stop()
		c.committing(t, ctx)
		testenv.Eventually(t, "a node says what is wrong", func() error { return c.anyBucketFails(ctx) })
		s.Start()
		c.committing(t, ctx)
	})

	volume := crashVolumes[0]
	conn := dialNBD(t, c.gateway, volume)
	if err := errors.Join(conn.WriteAt(content, 8<<20, false), conn.Flush(), conn.Close()); err != nil {
		t.Fatal(err)
	}

	weir(t, ctx, c.gateway, "snapshot", "create", volume+"@kept")
	c.waitInBucket(t, ctx)
	testenv.Progress(t, "the snapshot is in the bucket")

	for _, name := range c.names { // restart to empty the memory caches
		c.again(t, ctx, name)
	}

	c.readsKept(t, ctx, volume)
	if out := weir(t, ctx, c.nodes[c.names[0]], "cluster", "bucket"); !strings.Contains(out, s.URL()) {
		t.Errorf("weir cluster bucket says %s", out)
	}

	c.noKeys(t, ctx)
	if out := run(t, ctx, weirBinary, "doctor", "--config", settings, "--data", t.TempDir(), "--json"); !strings.Contains(out, "accepts writes and deletions") {
		t.Errorf("the doctor does not speak well of the bucket: %s", out)
	}
}

// loseDisk kills a node, removes its data directory and starts it again empty.
func (c *cluster) loseDisk(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if err := c.nodes[name].Kill(); err != nil {
		t.Fatal(err)
	}
	spec := c.nodes[name].Spec
	if err := os.RemoveAll(spec.Data); err != nil {
		t.Fatal(err)
	}
	c.nodes[name] = start(t, ctx, spec)
	testenv.Eventually(t, "the empty node is a member", func() error { return c.voters(ctx, len(c.names)) })
}

// again restarts a node unchanged while there are no writes.
func (c *cluster) again(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if err := c.nodes[name].Stop(); err != nil {
		t.Fatal(err)
	}
	c.nodes[name] = start(t, ctx, c.nodes[name].Spec)
	testenv.Eventually(t, "all nodes vote", func() error { return c.voters(ctx, len(c.names)) })
}

// committing waits until a hundred more writes are committed.
func (c *cluster) committing(t *testing.T, ctx context.Context) {
	t.Helper()
	want := c.group(t, ctx).Committed.End + 100
	testenv.Eventually(t, "points are committed", func() error {
		if end := c.group(t, ctx).Committed.End; end < want {
			return fmt.Errorf("newest point %d, want %d", end, want)
		}
		return nil
	})
}

// bucketOf returns a node's bucket status.
func bucketOf(ctx context.Context, d *harness.Daemon) (*api.Bucket, error) {
	st, err := d.Client.Status(ctx)
	if err != nil {
		return nil, err
	}
	if st.Store == nil || st.Store.Bucket == nil {
		return nil, fmt.Errorf("no bucket in the status of %s", d.Data)
	}
	return st.Store.Bucket, nil
}

func (c *cluster) anyBucketFails(ctx context.Context) error {
	for _, d := range c.nodes {
		b, err := bucketOf(ctx, d)
		if err != nil {
			return err
		}
		if b.Error == "" {
			continue
		}
		st, err := d.Client.Status(ctx)
		if err == nil && st.Health.State == api.HealthDegraded && strings.Contains(st.Health.Reason, "bucket") {
			return nil
		}
	}

	return fmt.Errorf("all nodes are content with the bucket")
}

// waitInBucket waits until every node has uploaded all its content.
func (c *cluster) waitInBucket(t *testing.T, ctx context.Context) {
	t.Helper()
	for name, d := range c.nodes {
		testenv.Eventually(t, "all content of "+name+" is in the bucket", func() error {
			b, err := bucketOf(ctx, d)
			if err == nil && (b.WaitingBytes > 0 || b.Error != "" || b.Objects == 0) {
				err = fmt.Errorf("%+v", b)
			}
			return err
		})
	}
}

// readsKept compares the snapshot @kept with its volume, which has not been written since.
func (c *cluster) readsKept(t *testing.T, ctx context.Context, volume string) {
	t.Helper()
	read := func(name string) []byte {
		t.Helper()
		b := make([]byte, crashVolumeBytes)
		conn, err := client.Dial(c.gateway.Addresses.NBD, printedExport(c.gateway, name))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()

		const step = 1 << 20
		for off := 0; off < len(b); off += step {
			if err := conn.ReadAt(b[off:min(off+step, len(b))], int64(off)); err != nil {
				t.Fatalf("read %s at %d: %v", name, off, err)
			}
		}

		return b
	}

	if ctx.Err() == nil && !bytes.Equal(read(volume), read(volume+"@kept")) {
		t.Error("the snapshot does not read as the volume did")
	}
}

// noKeys looks for the secret in the logs and support bundles of all processes.
func (c *cluster) noKeys(t *testing.T, ctx context.Context) {
	t.Helper()
	for name, d := range c.nodes {
		log, err := os.ReadFile(d.Log)
		if err != nil {
			t.Fatal(err)
		}
		bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
		weir(t, ctx, d, "support-bundle", "--out", bundle)
		unpacked := run(t, ctx, "tar", "-xzOf", bundle)
		if strings.Contains(string(log), buckettest.SecretKey) || strings.Contains(unpacked, buckettest.SecretKey) {
			t.Errorf("the key of the bucket is in the log or the support bundle of %s", name)
		}
	}
}
