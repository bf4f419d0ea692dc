package bucket_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstor/weir/raftstore/bucket"
)

func TestRegionOfAddress(t *testing.T) {
	for host, want := range map[string]string{
		"s3.eu-central-1.amazonaws.com":            "eu-central-1",
		"s3.dualstack.eu-west-1.amazonaws.com:443": "eu-west-1",
		"s3-fips.us-gov-west-1.amazonaws.com":      "us-gov-west-1",
		"s3.cn-north-1.amazonaws.com.cn":           "cn-north-1",
		"s3.amazonaws.com":                         "",
		"s3.example:9000":                          "",
	} {
		if got := (bucket.Address{Host: host}).Region(); got != want {
			t.Errorf("%s: region %q, want %q", host, got, want)
		}
	}
}

// Only the S3 server can say that an object is missing. The 404 of a proxy must lead to a retry.
func TestWhoSent404(t *testing.T) {
	for _, c := range []struct {
		name, body, requestID string
		want                  error // nil: a temporary error
	}{
		{"Traefik", "404 page not found\n", "", nil},
		{"nginx", "<html><head><title>404 Not Found</title></head></html>", "", nil},
		{"no body", "", "", nil},
		{"missing object", "<Error><Code>NoSuchKey</Code></Error>", "", bucket.ErrNotFound},
		{"missing bucket", "<Error><Code>NoSuchBucket</Code></Error>", "", bucket.ErrNoBucket},
		{"error page with the server's headers", "<html></html>", "4442587FB7D0A2F9", bucket.ErrNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("X-Amz-Request-Id", c.requestID)
				w.WriteHeader(http.StatusNotFound)
				_, _ = io.WriteString(w, c.body)
			}))
			defer server.Close()

			s, ctx := client(t, server.URL+"/packs", "secret"), t.Context()
			_, getErr := s.Get(ctx, "a", 0, -1)
			_, statErr := s.Stat(ctx, "a")
			errs := map[string]error{"Get": getErr, "Stat": statErr}
			if c.want != bucket.ErrNotFound {
				errs["Put"], errs["Delete"] = s.Put(ctx, "a", []byte("x"), true), s.Delete(ctx, "a")
				errs["List"] = s.List(ctx, "", func(bucket.Info) error { return nil })
			}

			for call, err := range errs {
				temporary := err != nil && strings.Contains(err.Error(), "proxy") && !errors.Is(err, bucket.ErrNotFound) && !errors.Is(err, bucket.ErrRefused)
				if c.want == nil && !temporary || c.want != nil && !errors.Is(err, c.want) {
					t.Errorf("%s: got %v, want %v", call, err, c.want)
				}
			}
		})
	}
}
