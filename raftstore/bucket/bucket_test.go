package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/replicate/pack"
)

func open(t testing.TB, c bucket.Client, cache *bucket.Cache) *bucket.Bucket {
	t.Helper()
	b, err := bucket.New(bucket.Options{
		Client:   c,
		Cluster:  ident.ClusterID{UUID: ident.UUID{1}},
		Node:     "n1",
		Prefix:   "some/where",
		Cache:    cache,
		RetryMin: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// conformance checks the behaviour required of every Client.
func conformance(t *testing.T, c bucket.Client) {
	ctx := t.Context()
	b := open(t, c, nil)
	if _, err := b.Identity(ctx, false); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("identity of a new bucket: %v", err)
	}

	id, err := b.Identity(ctx, true)
	again, err2 := open(t, c, nil).Identity(ctx, true)
	if err != nil || err2 != nil || id != again || id.IsZero() {
		t.Errorf("identity %s, %v, then %s, %v", id, err, again, err2)
	}

	content := bytes.Repeat([]byte("weir"), 100_000)
	name, err := b.Put(ctx, content)
	if err != nil || name != pack.Sum(content) {
		t.Fatalf("put: %s, %v", name, err)
	}
	if _, err := b.Put(ctx, content); err != nil {
		t.Errorf("put again: %v", err)
	}
	if n, err := b.Stat(ctx, name); err != nil || n != int64(len(content)) {
		t.Errorf("stat: %d, %v", n, err)
	}

	for _, r := range [][2]uint32{{0, 10}, {399_999, 1}, {17, 100_000}, {0, 400_000}} {
		got, err := b.Fetch(ctx, name, r[0], r[1])
		if err != nil || !bytes.Equal(got, content[r[0]:r[0]+r[1]]) {
			t.Errorf("fetch %v: %d bytes, %v", r, len(got), err)
		}
	}

	for _, r := range [][2]uint32{{399_999, 2}, {400_000, 1}} {
		if _, err := b.Fetch(ctx, name, r[0], r[1]); !errors.Is(err, bucket.ErrDamaged) {
			t.Errorf("fetch %v behind the end: %v", r, err)
		}
	}

	if err := b.Check(ctx, name, 400_000); err != nil {
		t.Errorf("check: %v", err)
	}
	if err := b.Check(ctx, name, 400_001); !errors.Is(err, bucket.ErrDamaged) {
		t.Errorf("check with another size: %v", err)
	}

	var found []bucket.ListedObject
	if err := b.List(ctx, func(f bucket.ListedObject) error { found = append(found, f); return nil }); err != nil || len(found) != 1 ||
		found[0].ID != name || found[0].Size != 400_000 || found[0].Age < -5*time.Second || found[0].Age > time.Minute {
		t.Errorf("list: %+v, %v", found, err)
	}

	if err := b.Probe(ctx); err != nil {
		t.Errorf("probe: %v", err)
	}

	for range 2 {
		if err := b.Delete(ctx, name); err != nil {
			t.Errorf("delete: %v", err)
		}
	}

	if _, err := b.Fetch(ctx, name, 0, 1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("fetch what is deleted: %v", err)
	}
	if _, err := b.Stat(ctx, name); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("stat what is deleted: %v", err)
	}
	if s := b.Stats(); s.Written < 400_000 || s.Read < 500_000 || s.Calls["put"].Count < 3 || s.Err != nil {
		t.Errorf("stats %+v", s)
	}
}

func TestMemory(t *testing.T) { conformance(t, buckettest.New()) }

// TestRetries drops requests and responses. A put with a lost response succeeds, one that always
// fails returns ErrUnavailable, and a refused one is not retried.
func TestRetries(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(n int) error
		calls int
		want  error
	}{
		{"second try works", func(n int) error { return faultBelow(n, 2, buckettest.ErrInjected) }, 2, nil},
		{"answer lost", func(n int) error { return faultBelow(n, 2, buckettest.ErrLost) }, 2, nil},
		{"away", func(n int) error { return buckettest.ErrInjected }, 4, bucket.ErrUnavailable},
		{"refused", func(n int) error { return bucket.ErrRefused }, 1, bucket.ErrRefused},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem, n := buckettest.New(), 0
			b := open(t, mem, nil)
			mem.Fault(func(string, string) error { n++; return c.fault(n) })
			_, err := b.Put(t.Context(), []byte("x"))
			if !errors.Is(err, c.want) || n != c.calls {
				t.Errorf("%d calls, %v; want %d, %v", n, err, c.calls, c.want)
			}
			if s := b.Stats(); (s.Err != nil) != (c.want != nil) {
				t.Errorf("stats say %v", s.Err)
			}
		})
	}

	mem := buckettest.New()
	mem.Away(true)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if _, err := open(t, mem, nil).Put(ctx, []byte("x")); !errors.Is(err, context.Canceled) {
		t.Errorf("a call that is cancelled: %v", err)
	}
}

func faultBelow(n, end int, err error) error {
	if n < end {
		return err
	}
	return nil
}

// The cache keeps the most recently used entries within its size limit, also across a restart.
func TestCache(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	c, err := bucket.OpenCache(dir, 5*(4096+1000))
	if err != nil {
		t.Fatal(err)
	}

	b := open(t, buckettest.New(), c)
	id := pack.Sum([]byte("x"))
	part := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1000) }
	for i := range 7 {
		b.SetCached(id, uint32(i), part(i))
		b.Cached(id, 2, 1000)
	}

	check := func(b *bucket.Bucket) {
		t.Helper()
		for i, want := range []bool{false, false, true, true, true, true, true} {
			got := b.Cached(id, uint32(i), 1000)
			if (got != nil) != want || want && !bytes.Equal(got, part(i)) {
				t.Errorf("range %d: %d bytes, want it: %v", i, len(got), want)
			}
		}
	}

	check(b)
	if b.Cached(id, 3, 999) != nil || b.Cached(id, 3, 1000) != nil {
		t.Error("a range of another length is returned, or kept")
	}

	b.SetCached(id, 3, part(3))
	if err := os.WriteFile(filepath.Join(dir, "1.new"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if c, err = bucket.OpenCache(dir, 5*(4096+1000)); err != nil {
		t.Fatal(err)
	}

	check(open(t, buckettest.New(), c))
	if n := c.Bytes(); n != 5*(4096+1000) {
		t.Errorf("the cache has %d bytes", n)
	}
	if err := os.WriteFile(filepath.Join(dir, "thesis.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := bucket.OpenCache(dir, 1000); err == nil {
		t.Error("a folder with other files is taken for a cache")
	}
}

func TestAddress(t *testing.T) {
	for _, s := range []string{"http://127.0.0.1:9000/weir", "https://s3.example.org/my-bucket/some/prefix"} {
		if a, err := bucket.ParseAddress(s); err != nil || a.String() != s {
			t.Errorf("%s: %+v, %v", s, a, err)
		}
	}

	for _, s := range []string{"", "weir", "s3://weir", "http:///weir", "http://h", "http://h/", "http://h/Weir", "http://h/weir?x=1",
		"http://key:secret@h/weir", "http://h/w", "http://h/weir#f", "http://%zz/weir"} {
		_, err := bucket.ParseAddress(s)
		if !errors.Is(err, bucket.ErrAddress) || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%q: %v", s, err)
		}
	}
}

// Keys come from the environment or from a file that only its owner can read, and are never
// printed.
func TestCredentials(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if _, err := bucket.LoadCredentials(""); !errors.Is(err, bucket.ErrCredentials) {
		t.Errorf("no keys: %v", err)
	}

	file := filepath.Join(t.TempDir(), "keys")
	write := func(text string, mode os.FileMode) {
		t.Helper()
		if err := errors.Join(os.WriteFile(file, []byte(text), mode), os.Chmod(file, mode)); err != nil {
			t.Fatal(err)
		}
	}

	const good = "[default]\n# keys\naws_access_key_id = me\nAWS_SECRET_ACCESS_KEY=hush hush\n"
	write(good, 0o600)
	c, err := bucket.LoadCredentials(file)
	if err != nil || c != bucket.NewCredentials("me", "hush hush", "") {
		t.Errorf("keys from a file: %v", err)
	}
	if s := fmt.Sprintf("%v %+v %#v %s", c, c, c, c); strings.Contains(s, "hush") {
		t.Errorf("keys print as %s", s)
	}

	for text, mode := range map[string]os.FileMode{good: 0o640, "aws_access_key_id=me": 0o600, "hush": 0o600} {
		write(text, mode)
		if _, err := bucket.LoadCredentials(file); !errors.Is(err, bucket.ErrCredentials) || strings.Contains(fmt.Sprint(err), "hush") {
			t.Errorf("keys in %q with mode %o: %v", text, mode, err)
		}
	}

	t.Setenv("AWS_ACCESS_KEY_ID", "me")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
	if c, err := bucket.LoadCredentials(""); err != nil || c != bucket.NewCredentials("me", "hush", "") {
		t.Errorf("keys from the environment: %v", err)
	}
}
