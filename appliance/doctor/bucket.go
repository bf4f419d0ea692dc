package doctor

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
)

// bucketTimeout is the timeout of the bucket check.
const bucketTimeout = 30 * time.Second

// bucketSlow is the time to write, read and delete a probe object above which a bucket is reported
// as slow.
const bucketSlow = 2 * time.Second

// bucket writes, reads and deletes a small, uniquely named object in the configured bucket.
func (r *report) bucket(ctx context.Context, cfg config.Config) {
	if cfg.S3.URL == "" {
		return
	}

	a, err := bucket.ParseAddress(cfg.S3.URL)
	if err != nil {
		r.add("bucket", Error, "correct s3: url: in the settings, or --s3", "%v", err)
		return
	}

	keys, err := bucket.Account{
		File:         cfg.S3.Credentials,
		Role:         cfg.S3.Role,
		RoleEndpoint: cfg.S3.RoleEndpoint,
	}.Credentials()
	if err != nil {
		r.add("bucket", Error, "give the keys of an account that may read, write, list and delete in the bucket", "%v", err)
		return
	}

	client, err := bucket.NewS3(bucket.S3Options{Address: a, Keys: keys, Region: cfg.S3.Region, CAFile: cfg.S3.CAFile})
	if err != nil {
		r.add("bucket", Error, "", "%v", err)
		return
	}

	r.probe(ctx, a, client)
}

func (r *report) probe(ctx context.Context, a bucket.Address, client bucket.Client) {
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()

	b, err := bucket.New(bucket.Options{
		Client:  client,
		Cluster: ident.ClusterID{UUID: ident.NewUUID()},
		Node:    "doctor",
		Prefix:  a.Prefix,
		Tries:   2,
	})
	if err != nil {
		r.add("bucket", Error, "", "%v", err)
		return
	}

	began := time.Now()
	err = b.Probe(ctx)
	took := time.Since(began)
	var network *url.Error
	switch {
	case errors.Is(err, bucket.ErrCredentials):
		r.add("bucket", Error, "give the machine a role that may use the bucket, or set s3.credentials instead of s3.role", "%s: %v", a, err)
	case bucket.IsClockSkew(err):
		r.add("bucket", Error, "set the clock of this machine, or that of the S3 server", "%s: %v", a, err)
	case errors.Is(err, bucket.ErrRefused):
		r.add("bucket", Error, "create the bucket, and give the keys of an account that may read, write, list and delete in it", "%s: %v", a, err)
	case errors.As(err, &network), errors.Is(err, bucket.ErrUnavailable):
		r.add("bucket", Error, "check the address, the network and the S3 server", "%s does not answer: %v", a, err)
	case err != nil:
		r.add("bucket", Error, "", "%s: %v", a, err)
	case took > bucketSlow:
		r.add("bucket", Warning, "data waits on the nodes while the bucket is slow; use a bucket that is nearer", "%s takes %v to write, read and delete 4 KiB",
			a, took.Round(time.Millisecond))
	default:
		r.add("bucket", OK, "", "%s accepts writes and deletions (%v)", a, took.Round(time.Millisecond))
	}
}
