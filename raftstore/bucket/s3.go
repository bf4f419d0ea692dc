package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/target/textfile"
)

// S3Options say how to reach a bucket.
type S3Options struct {
	Address Address
	Keys    Credentials
	Region  string // if "", the region that an Amazon host name contains, or that the server reports
	CAFile  string // PEM file of CAs for the server's certificate; "" uses the system's
}

// s3 is a Client of an S3 server.
type s3 struct {
	opt       S3Options
	bucket    string
	keys      *keyring
	transport http.RoundTripper
	now       atomic.Pointer[regional]
}

// regional is a client that signs for one region.
type regional struct {
	*minio.Client
	region string
}

var _ Client = (*s3)(nil)

// NewS3 returns a Client without contacting the server. The Client does not retry calls.
func NewS3(opt S3Options) (Client, error) {
	t, err := transport(opt)
	if err != nil {
		return nil, err
	}

	s := &s3{
		opt:       opt,
		bucket:    opt.Address.Bucket,
		keys:      &keyring{from: opt.Keys, keys: opt.Keys.value()},
		transport: watchedTransport{dividedTransport{large: t.Clone(), other: t}},
	}

	// For Amazon's hosts, the client calls the host of the region that it signs for, whatever the
	// address says.
	if err := s.signFor(cmp.Or(opt.Region, opt.Address.Region(), "us-east-1")); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *s3) signFor(region string) error {
	c, err := minio.New(s.opt.Address.Host, &minio.Options{
		Creds:      credentials.New(s.keys),
		Secure:     s.opt.Address.TLS,
		Transport:  s.transport,
		Region:     region,
		MaxRetries: 1,
	})
	if err != nil {
		return fmt.Errorf("S3 client for %s: %w", s.opt.Address, err)
	}

	s.now.Store(&regional{c, region})
	return nil
}

// inRegion runs call, and repeats it once if the server rejects it and names another region.
// Querying the region in advance would need a permission that the account may not have.
func (s *s3) inRegion(call func(*minio.Client) error) error {
	c := s.now.Load()
	err := call(c.Client)
	r := minio.ToErrorResponse(err)
	switch {
	case r.Region == "" || r.Region == c.region || r.StatusCode != http.StatusBadRequest && r.StatusCode != http.StatusMovedPermanently:
		return err
	case s.opt.Region != "":
		return fmt.Errorf("%w: the bucket is in region %q; correct s3.region, or leave it out: %w", ErrRefused, r.Region, err)
	}

	if err := s.signFor(r.Region); err != nil {
		return err
	}
	return call(s.now.Load().Client)
}

// largeRequestBytes is the size from which an upload needs many round trips on a new connection.
const largeRequestBytes = 1 << 20

// dividedTransport keeps separate connections for large uploads. Few connections then carry all of
// them, and keep what TCP has learned about the path: its window, and whether it needs BBR.
type dividedTransport struct{ large, other http.RoundTripper }

func (t dividedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.ContentLength >= largeRequestBytes {
		return t.large.RoundTrip(r)
	}
	return t.other.RoundTrip(r)
}

const connectTimeout = 30 * time.Second

func transport(opt S3Options) (*http.Transport, error) {
	t, err := minio.DefaultTransport(opt.Address.TLS)
	if err != nil {
		return nil, err
	}

	t.ResponseHeaderTimeout = 0 // withStallTimeout enforces the timeout
	t.MaxIdleConnsPerHost = 16
	t.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		return dial.Direct(ctx, addr)
	}

	if opt.CAFile == "" {
		return t, nil
	}

	pem, err := textfile.Read(opt.CAFile)
	if err != nil {
		return nil, fmt.Errorf("certificates for the S3 server: %w", err)
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("certificates for the S3 server: %s contains none", opt.CAFile)
	}

	t.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	return t, nil
}

// Put implements Client. The server verifies the upload against its MD5.
func (s *s3) Put(ctx context.Context, name string, b []byte, fresh bool) error {
	opt := minio.PutObjectOptions{SendContentMd5: true, DisableMultipart: true, ContentType: "application/octet-stream"}
	if fresh {
		if _, err := s.head(ctx, name); err == nil { // some servers reject conditional writes, others ignore the condition
			return fmt.Errorf("put %s: %w", name, ErrExists)
		}
		opt.SetMatchETagExcept("*")
	}

	err := s.inRegion(func(c *minio.Client) error {
		_, err := c.PutObject(ctx, s.bucket, name, bytes.NewReader(b), int64(len(b)), opt)
		return err
	})
	if fresh && minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented {
		return s.Put(ctx, name, b, false)
	}
	return s.named("put", name, err)
}

// Get implements Client.
func (s *s3) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	opt := minio.GetObjectOptions{}
	if n >= 0 {
		if err := opt.SetRange(off, off+n-1); err != nil {
			return nil, fmt.Errorf("get %s at %d+%d: %w", name, off, n, err)
		}
	}

	var body io.ReadCloser
	err := s.inRegion(func(c *minio.Client) (err error) {
		body, _, _, err = minio.Core{Client: c}.GetObject(ctx, s.bucket, name, opt)
		return err
	})
	if err != nil {
		return nil, s.named("get", name, err)
	}
	defer body.Close()

	limit := int64(objectBytesMax)
	if n >= 0 {
		limit = n
	}

	b, err := io.ReadAll(io.LimitReader(body, limit+1))
	if err != nil {
		return nil, s.named("get", name, err)
	}
	if int64(len(b)) > limit || n >= 0 && int64(len(b)) < n {
		return nil, fmt.Errorf("get %s at %d: %w: received %d bytes, want %d", name, off, ErrDamaged, len(b), limit)
	}
	return b, nil
}

// Stat implements Client. The reply to HEAD has no body that would show who sent a 404, so GET must
// confirm that the object is missing.
func (s *s3) Stat(ctx context.Context, name string) (Info, error) {
	info, err := s.head(ctx, name)
	if errors.Is(err, errForeign404) {
		if _, getErr := s.Get(ctx, name, 0, 1); errors.Is(getErr, ErrNotFound) || errors.Is(getErr, ErrRefused) {
			err = getErr
		}
	}
	return info, err
}

func (s *s3) head(ctx context.Context, name string) (Info, error) {
	var i minio.ObjectInfo
	err := s.inRegion(func(c *minio.Client) (err error) {
		i, err = c.StatObject(ctx, s.bucket, name, minio.StatObjectOptions{})
		return err
	})
	return Info{Name: name, Size: i.Size, Changed: i.LastModified}, s.named("stat", name, err)
}

// Delete implements Client.
func (s *s3) Delete(ctx context.Context, name string) error {
	err := s.named("delete", name, s.inRegion(func(c *minio.Client) error {
		return c.RemoveObject(ctx, s.bucket, name, minio.RemoveObjectOptions{})
	}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// List implements Client.
func (s *s3) List(ctx context.Context, prefix string, f func(Info) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var ended error
	err := s.inRegion(func(c *minio.Client) error {
		for o := range c.ListObjects(ctx, s.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
			if o.Err != nil {
				return o.Err
			}
			if ended = f(Info{Name: o.Key, Size: o.Size, Changed: o.LastModified}); ended != nil {
				break
			}
		}
		return nil
	})
	listErr := s.named("list", prefix, err)
	return cmp.Or(ended, listErr, ctx.Err())
}

// errForeign404 is a 404 that nothing identifies as the S3 server's. A reverse proxy sends one
// while it has no route to the server. It says nothing about the object, and counts as temporary.
var errForeign404 = errors.New("the reply is 404, but not from an S3 server; check the address, and any proxy in front of the server")

// named translates an error from the server into this package's errors, and adds the operation and
// object name.
func (s *s3) named(what, name string, err error) error {
	if err == nil {
		return nil
	}

	r := minio.ToErrorResponse(err)
	kind := error(nil)
	switch {
	case r.StatusCode == http.StatusNotFound && r.XMLName.Local == "" && r.RequestID == "": // minio-go has made up r.Code
		return fmt.Errorf("%s %s: %w", what, name, errForeign404)
	case r.Code == "NoSuchBucket":
		return fmt.Errorf("%s %s: %w %q", what, name, ErrNoBucket, s.bucket)
	case r.StatusCode == http.StatusNotFound:
		kind = ErrNotFound
	case r.StatusCode == http.StatusPreconditionFailed:
		kind = ErrExists
	case r.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		kind = ErrDamaged
	case r.StatusCode == http.StatusMethodNotAllowed:
		kind = ErrRefused
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized,
		r.Code == "ExpiredToken", r.Code == "InvalidToken", r.Code == "TokenRefreshRequired": // these come with status 400
		kind = ErrRefused
		if why := s.keys.refuse(); why != nil {
			err = fmt.Errorf("%w (%w)", err, why)
		}
	default:
		return fmt.Errorf("%s %s: %w", what, name, err)
	}

	return fmt.Errorf("%s %s: %w: %w", what, name, kind, err)
}
