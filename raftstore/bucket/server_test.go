package bucket_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/replicate/pack"
)

func client(t *testing.T, url, secret string) bucket.Client {
	t.Helper()
	a, err := bucket.ParseAddress(url)
	if err != nil {
		t.Fatal(err)
	}
	c, err := bucket.NewS3(bucket.S3Options{Address: a, Keys: bucket.NewCredentials(buckettest.AccessKey, secret, "")})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestServer runs the client against a real server: the conformance checks, wrong keys, a missing
// bucket, and a restart of the server.
//
//weir:extra
func TestServer(t *testing.T) {
	s := buckettest.StartServer(t)
	conformance(t, client(t, s.URL(), buckettest.SecretKey))

	for what, c := range map[string]bucket.Client{
		"a wrong secret": client(t, s.URL(), "a guess"),
		"no such bucket": client(t, strings.Replace(s.URL(), buckettest.Name, "another", 1), buckettest.SecretKey),
	} {
		if _, err := open(t, c, nil).Put(t.Context(), []byte("x")); !errors.Is(err, bucket.ErrRefused) || strings.Contains(err.Error(), buckettest.SecretKey) {
			t.Errorf("%s: %v", what, err)
		}
	}

	b, err := bucket.New(bucket.Options{
		Client:   client(t, s.URL(), buckettest.SecretKey),
		Cluster:  ident.ClusterID{UUID: ident.UUID{1}},
		Node:     "n",
		RetryMin: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}

	id, err := b.Put(t.Context(), []byte("content"))
	if err != nil {
		t.Fatal(err)
	}

	s.Stop()
	if _, err := b.Fetch(t.Context(), id, 0, 7); !errors.Is(err, bucket.ErrUnavailable) {
		t.Errorf("fetch from a server that is away: %v", err)
	}
	if st := b.Stats(); st.Err == nil || st.Since.IsZero() || st.Calls["get"].Errors != 4 {
		t.Errorf("stats while the server is away: %+v", st)
	}

	s.Start()
	got, err := b.Fetch(t.Context(), id, 0, 7)
	if err != nil || string(got) != "content" || b.Stats().Err != nil {
		t.Errorf("fetch from a server that came back: %q, %v", got, err)
	}

	files := s.Objects(id.String())
	if len(files) != 1 {
		t.Fatalf("files %v, want the object's", files)
	}
	if err := buckettest.Flip(files[0], 3); err != nil {
		t.Fatal(err)
	}
	if err := b.Check(t.Context(), id, 7); !errors.Is(err, bucket.ErrDamaged) {
		t.Errorf("check of a damaged object: %v", err)
	}
	if err := b.Check(t.Context(), pack.Sum(nil), 0); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("check of none: %v", err)
	}
}
