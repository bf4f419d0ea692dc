package bucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/tests/testenv"
)

// TestWithoutConditionalWrites uses stores that reject or ignore conditional writes. Concurrent
// clients must agree on the bucket's identity.
//
//weir:extra
func TestWithoutConditionalWrites(t *testing.T) {
	for name, answer := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"refused": buckettest.AsB2,
		"ignored": func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(r.URL.Path, "/keys/") && r.ContentLength > 1000 {
				t.Error("the second key is sent, and would take the place of the first")
			}
			return false
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := client(t, buckettest.StartServer(t).Front(answer), buckettest.SecretKey)
			conformance(t, c)
			b := open(t, c, nil)
			err := errors.Join(b.PutKey(t.Context(), keys.ID{1}, []byte("first"), true), b.PutKey(t.Context(), keys.ID{1}, make([]byte, 2000), true))
			if got, gerr := b.Key(t.Context(), keys.ID{1}); err != nil || string(got) != "first" {
				t.Errorf("the key has %d bytes: %v, %v", len(got), err, gerr)
			}
		})
	}

	one, err := open(t, buckettest.New(), nil).Identity(t.Context(), true)
	other, oerr := open(t, buckettest.New(), nil).Identity(t.Context(), true)
	if err != nil || one != other {
		t.Errorf("two that see no identity give %s (%v) and %s (%v)", one, err, other, oerr)
	}
}

// mock starts a server on loopback.
func mock(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func clientWith(t *testing.T, server string, opt bucket.S3Options) bucket.Client {
	t.Helper()
	var err error
	if opt.Address, err = bucket.ParseAddress(server + "/" + buckettest.Name); err != nil {
		t.Fatal(err)
	}
	c, err := bucket.NewS3(opt)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestSlowLine covers an upload that progresses but takes longer than the stall timeout, and one to
// a server that reads nothing.
func TestSlowLine(t *testing.T) {
	t.Parallel()
	end := make(chan struct{})
	defer close(end)

	server := mock(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.ContentLength < 1000 {
			<-end
		}
		line := time.NewTicker(10 * time.Millisecond)
		defer line.Stop()
		for err := error(nil); err == nil; <-line.C {
			_, err = io.CopyN(io.Discard, r.Body, 64<<10)
		}
	})

	put := func(limit time.Duration, n int) error {
		b, err := bucket.New(bucket.Options{
			Client:      client(t, server+"/"+buckettest.Name, "secret"),
			Cluster:     ident.ClusterID{UUID: ident.UUID{1}},
			CallTimeout: limit,
			Tries:       1,
		})
		if err == nil {
			_, err = b.Put(t.Context(), bytes.Repeat([]byte{1}, n))
		}
		return err
	}

	if err := put(5*time.Second, 40<<20); err != nil { // exceeds the loopback buffers and takes at least 6 s
		t.Errorf("on a slow line: %v", err)
	}
	if err := put(50*time.Millisecond, 1); !errors.Is(err, bucket.ErrUnavailable) || !strings.Contains(err.Error(), "no progress for 50ms") {
		t.Errorf("on a dead line: %v", err)
	}
}

func TestRegion(t *testing.T) {
	server := mock(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/") {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			buckettest.Refuse(w, r, http.StatusBadRequest, "AuthorizationHeaderMalformed")
		}
	})

	for region, want := range map[string]error{"": nil, "eu-west-1": nil, "us-west-2": bucket.ErrRefused} {
		c := clientWith(t, server, bucket.S3Options{Keys: bucket.NewCredentials("a", "b", ""), Region: region})
		if err := c.Put(t.Context(), "x", []byte("x"), false); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "eu-west-1") {
			t.Errorf("region %q: %v, want %v", region, err, want)
		}
	}
}

// takesOnly returns a function that puts to a bucket that accepts only the access key "KEY"
// followed by number.
func takesOnly(t *testing.T, number *atomic.Int32, a bucket.Account) (put func() error) {
	t.Helper()
	account, err := a.Credentials()
	if err != nil {
		t.Fatal(err)
	}
	c := clientWith(t, mock(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), fmt.Sprintf("=KEY%d/", number.Load())) {
			buckettest.Refuse(w, r, http.StatusBadRequest, "ExpiredToken")
		}
	}), bucket.S3Options{Keys: account})
	return func() error { return c.Put(t.Context(), "x", []byte("x"), false) }
}

func TestKeysChange(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	var number atomic.Int32
	put := sync.OnceValue(func() func() error { return takesOnly(t, &number, bucket.Account{File: file}) })
	for _, step := range []struct {
		text  string
		valid int32
		want  error
	}{
		{"AWS_ACCESS_KEY_ID=KEY0\nAWS_SECRET_ACCESS_KEY=s\n", 0, nil},
		{"AWS_ACCESS_KEY_ID=KEY0\nAWS_SECRET_ACCESS_KEY=s\n", 1, bucket.ErrRefused},
		{"AWS_ACCESS_KEY_ID=KEY1\nAWS_SECRET_ACCESS_KEY=s\n", 1, nil},
		{"AWS_ACC", 1, nil}, // the file is being written
		{"AWS_ACC", 2, bucket.ErrCredentials},
	} {
		if err := os.WriteFile(file, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		number.Store(step.valid)
		if err := put()(); !errors.Is(err, step.want) {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

// withoutAWS clears the AWS environment variables of the test machine.
func withoutAWS(t *testing.T) {
	for _, line := range os.Environ() {
		if name, _, _ := strings.Cut(line, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
}

// roleService serves the key for number in the manner of EC2's metadata service (version 2), ECS
// and STS.
func roleService(t *testing.T, number *atomic.Int32) string {
	return mock(t, func(w http.ResponseWriter, r *http.Request) {
		until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
		switch {
		case r.Method == http.MethodPut:
			fmt.Fprint(w, "pass")
		case r.FormValue("WebIdentityToken") == "pass":
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
<Credentials><AccessKeyId>KEY%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>
</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, number.Load(), until)
		case r.Header.Get("X-Aws-Ec2-Metadata-Token")+r.Header.Get("Authorization") != "pass":
			w.WriteHeader(http.StatusUnauthorized)
		case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
			fmt.Fprint(w, "weir")
		default:
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"KEY%d","SecretAccessKey":"s","Token":"t","Expiration":%q}`, number.Load(), until)
		}
	})
}

// Keys are obtained from a role, and refreshed if they are revoked before they expire.
func TestRole(t *testing.T) {
	withoutAWS(t)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("pass"), 0o600); err != nil {
		t.Fatal(err)
	}

	var number atomic.Int32
	service := roleService(t, &number)
	for name, env := range map[string]map[string]string{
		"instance":     nil,
		"container":    {"AWS_CONTAINER_CREDENTIALS_FULL_URI": service + "/keys", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token},
		"web identity": {"AWS_WEB_IDENTITY_TOKEN_FILE": token},
	} {
		t.Run(name, func(t *testing.T) {
			for name, value := range env {
				t.Setenv(name, value)
			}
			put := takesOnly(t, &number, bucket.Account{Role: true, RoleEndpoint: service})
			if err := put(); err != nil {
				t.Fatal(err)
			}
			number.Add(1)
			testenv.Eventually(t, "the new keys are used", put)
		})
	}

	t.Run("nobody else is asked", func(t *testing.T) {
		other := mock(t, func(http.ResponseWriter, *http.Request) {
			t.Error("a server was asked for keys that the settings do not name")
		})
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", other)
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
		if _, err := (bucket.Account{RoleEndpoint: other}).Credentials(); !errors.Is(err, bucket.ErrCredentials) {
			t.Errorf("without keys and without the role: %v", err)
		}
		if err := takesOnly(t, &number, bucket.Account{Role: true, RoleEndpoint: service})(); !errors.Is(err, bucket.ErrCredentials) {
			t.Errorf("the environment names another server: %v", err)
		}
	})
}
