package certs

import (
	"crypto/rand"
	"crypto/x509"
	"path/filepath"
	"slices"
	"time"
)

// knownPast is a time that every correct clock has passed.
var knownPast = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// Own lists the directories of a CA and of the certificates that it has issued to the same
// computer.
type Own struct {
	Authority  string
	Identities []string
}

// Misdated reports whether a certificate is not valid yet at now, or a CA certificate has expired.
// Renewal repairs neither. It reports false if a directory is incomplete.
func (o Own) Misdated(now time.Time) (misdated bool) {
	a, err := OpenAuthority(o.Authority)
	if err != nil {
		return false
	}

	invalid := func(ca *x509.Certificate) bool { return now.Before(ca.NotBefore) || now.After(ca.NotAfter) }
	for _, dir := range o.Identities {
		l, err := Open(dir)
		if err != nil {
			return false
		}
		misdated = misdated || invalid(l.ca) || now.Before(l.leaf().NotBefore)
	}

	return misdated || invalid(a.cert)
}

// Redate signs the certificates again, so that they have begun, and the CA has not expired, both at
// now and at the true time. It keeps the keys and only lengthens the periods. Old and new files
// therefore work together, also on other computers and after a crash, and a clock that is wrong now
// does no harm.
func (o Own) Redate(now time.Time) error {
	a, err := OpenAuthority(o.Authority)
	if err != nil {
		return err
	}

	begin := earlier(now.Add(-clockSkew), knownPast)
	ca := *a.cert
	ca.NotBefore, ca.NotAfter = earlier(ca.NotBefore, begin), later(ca.NotAfter, later(now, knownPast).AddDate(authorityYears, 0, 0))

	authority, err := x509.CreateCertificate(rand.Reader, &ca, &ca, a.key.Public(), a.key)
	if err != nil {
		return err
	}

	for _, dir := range o.Identities {
		l, err := Open(dir)
		if err == nil {
			err = l.leaf().CheckSignatureFrom(a.cert)
		}
		if err != nil {
			return err
		}

		t := leafTemplate(l.Identity, now)
		t.NotBefore, t.NotAfter = earlier(l.leaf().NotBefore, begin), later(l.leaf().NotAfter, t.NotAfter)
		der, err := x509.CreateCertificate(rand.Reader, t, a.cert, l.leaf().PublicKey, a.key)
		if err != nil {
			return err
		}
		if err := replaceCert(filepath.Join(dir, certFile), der); err != nil {
			return err
		}
		if err := replaceCert(filepath.Join(dir, caFile), authority); err != nil {
			return err
		}
	}

	return replaceCert(filepath.Join(o.Authority, caFile), authority) // last, so that Misdated stays true until all is done
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
