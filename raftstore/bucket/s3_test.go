package bucket

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func newTestS3(t *testing.T, address, region string) *s3 {
	t.Helper()
	a, err := ParseAddress(address)
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewS3(S3Options{Address: a, Keys: NewCredentials("key", "secret", ""), Region: region})
	if err != nil {
		t.Fatal(err)
	}
	return c.(*s3)
}

// TestFirstRegion makes no request.
func TestFirstRegion(t *testing.T) {
	for _, c := range []struct{ host, setting, want string }{
		{"s3.eu-central-1.amazonaws.com", "", "eu-central-1"},
		{"s3.dualstack.eu-west-1.amazonaws.com:443", "", "eu-west-1"},
		{"s3-fips.us-gov-west-1.amazonaws.com", "", "us-gov-west-1"},
		{"s3.cn-north-1.amazonaws.com.cn", "", "cn-north-1"},
		{"s3.amazonaws.com", "", "us-east-1"},
		{"s3.example:9000", "", "us-east-1"},
		{"s3.eu-central-1.amazonaws.com", "eu-north-1", "eu-north-1"},
	} {
		if got := newTestS3(t, "https://"+c.host+"/packs", c.setting).now.Load().region; got != c.want {
			t.Errorf("%s with the setting %q: region %s, want %s", c.host, c.setting, got, c.want)
		}
	}
}

// Only the S3 server can say that an object is missing. The 404 of a proxy must lead to a retry.
func TestWhoSent404(t *testing.T) {
	for _, c := range []struct {
		name, body, requestID string
		want                  error
	}{
		{"Traefik", "404 page not found\n", "", errForeign404},
		{"nginx", "<html><head><title>404 Not Found</title></head></html>", "", errForeign404},
		{"no body", "", "", errForeign404},
		{"missing object", "<Error><Code>NoSuchKey</Code></Error>", "", ErrNotFound},
		{"missing bucket", "<Error><Code>NoSuchBucket</Code></Error>", "", ErrNoBucket},
		{"error page with the server's headers", "<html></html>", "4442587FB7D0A2F9", ErrNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("X-Amz-Request-Id", c.requestID)
				w.WriteHeader(http.StatusNotFound)
				_, _ = io.WriteString(w, c.body)
			}))
			defer server.Close()
			s, ctx := newTestS3(t, server.URL+"/packs", ""), t.Context()
			_, getErr := s.Get(ctx, "a", 0, -1)
			_, statErr := s.Stat(ctx, "a")
			errs := map[string]error{"Get": getErr, "Stat": statErr}
			if c.want != ErrNotFound {
				errs["Put"], errs["Delete"] = s.Put(ctx, "a", []byte("x"), true), s.Delete(ctx, "a")
				errs["List"] = s.List(ctx, "", func(Info) error { return nil })
			}
			for call, err := range errs {
				if !errors.Is(err, c.want) || permanent(err) == (c.want == errForeign404) {
					t.Errorf("%s: got %v, want %v", call, err, c.want)
				}
			}
		})
	}
}
