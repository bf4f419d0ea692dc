package certs

import (
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"
)

func TestRedate(t *testing.T) {
	right := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	for what, c := range map[string]struct{ setUp, start time.Time }{
		"set up two hours ahead": {right.Add(2 * time.Hour), right},
		"set up 400 days ahead":  {right.AddDate(0, 0, 400), right},
		"set up 16 years behind": {right.AddDate(-16, 0, 0), right},
		"started in 1970":        {right, time.Unix(0, 0)},
		"started 30 years ahead": {right, right.AddDate(30, 0, 0)},
	} {
		_, before := renewable(t, c.setUp)
		own := Own{filepath.Join(before.dir, "..", "ca"), []string{before.dir}}
		if own.Misdated(c.setUp) || !own.Misdated(c.start) {
			t.Errorf("%s: misdated at set-up: %v, at the start: %v", what, own.Misdated(c.setUp), own.Misdated(c.start))
		}
		if err := own.Redate(c.start); err != nil {
			t.Fatal(err)
		}

		after, err := Open(before.dir)
		if err != nil {
			t.Fatal(err)
		}

		verify := func(cert, trusting *Loaded, at time.Time) {
			options := x509.VerifyOptions{
				Roots:       trusting.config.RootCAs,
				CurrentTime: at,
				KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
			}
			if _, err := cert.leaf().Verify(options); err != nil || own.Misdated(at) {
				t.Errorf("%s: at %v: %v", what, at, err)
			}
		}

		verify(after, after, c.start)
		verify(after, after, right)
		verify(before, after, c.setUp) // a gateway that has joined
		verify(after, before, c.setUp)

		if string(after.leaf().AuthorityKeyId) != string(before.leaf().AuthorityKeyId) || after.Identity != before.Identity ||
			string(after.leaf().RawSubjectPublicKeyInfo) != string(before.leaf().RawSubjectPublicKeyInfo) {
			t.Errorf("%s: the cluster would not recognize the certificate", what)
		}
	}
}
