package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/backoff"
)

const (
	renewBefore  = leafDays / 2 * 24 * time.Hour // remaining lifetime at which renewal starts
	pollInterval = time.Second                   // polls the clock, because it may be stepped
	// The retry delay doubles up to these limits, for a valid and an expired certificate
	// respectively.
	retryValidMax = time.Hour
	retryEndedMax = 10 * time.Second
)

// Renewer renews a certificate halfway through its lifetime. All exported fields are required. It
// is not safe for concurrent use.
type Renewer struct {
	Loaded       *Loaded
	Files        durable.Files                                      // stores the new certificate
	AuthorityDir string                                             // directory that may contain the CA's key
	Ask          func(context.Context, *tls.Config) ([]byte, error) // requests a renewal from the cluster; returns DER
	Now          func() time.Time
	Tell         func(end time.Time, err error) // reports each renewal, and the first of consecutive failures

	failing bool
}

// Run renews the certificate whenever renewal is due, until ctx ends. It also picks up a
// certificate that another process has renewed on disk.
func (r *Renewer) Run(ctx context.Context) {
	var tried time.Time
	for wait := pollInterval; ; {
		if backoff.Sleep(ctx, pollInterval) != nil {
			return
		}

		left := r.Loaded.leaf().NotAfter.Sub(r.Now())
		if left < 0 {
			wait = min(wait, retryEndedMax)
		}

		if left > renewBefore || r.reread() {
			wait = pollInterval
		} else if time.Since(tried) >= wait {
			r.Renew(ctx)
			tried, wait = time.Now(), backoff.Policy{First: pollInterval, Max: retryValidMax}.Next(wait)
		}
	}
}

func (r *Renewer) reread() bool {
	cert, err := readCert(filepath.Join(r.Loaded.dir, certFile))
	if err != nil || r.Loaded.use(cert) != nil {
		return false
	}
	r.report(nil)
	return true
}

// Renew makes one attempt to renew. It uses the CA's key if that is available locally, and
// otherwise asks the cluster.
func (r *Renewer) Renew(ctx context.Context) {
	if err := r.renew(ctx); ctx.Err() == nil {
		r.report(err)
	}
}

func (r *Renewer) report(err error) {
	if err == nil || !r.failing {
		r.Tell(r.Loaded.leaf().NotAfter, err)
	}
	r.failing = err != nil
}

func (r *Renewer) renew(ctx context.Context) error {
	var der []byte
	a, err := OpenAuthority(r.AuthorityDir)
	if err == nil {
		der, err = a.Renew(r.Loaded.leaf(), r.Now())
	} else if errors.Is(err, os.ErrNotExist) {
		der, err = r.Ask(ctx, r.Loaded.TLS())
	}

	if err != nil {
		return err
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	if err := r.Loaded.use(cert); err != nil {
		return err
	}

	r.failing = false
	path := filepath.Join(r.Loaded.dir, certFile)
	if there, err := readCert(path); err == nil && string(there.RawSubjectPublicKeyInfo) != string(cert.RawSubjectPublicKeyInfo) {
		return nil // keep the certificate with a new key, which the next start loads
	}
	if err := r.Files.Replace(path, certPEM(der)); err != nil {
		return fmt.Errorf("the new certificate is in use but not saved, so each start renews it again: %w", err)
	}
	return nil
}
