package certs

import (
	"bytes"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/durable"
)

// Protected servers recognize their gateway by its public key, and would all lose contact at a
// renewal that replaced it.
func TestRenewalKeepsTheAdminKey(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	before, err := OpenWeb(durable.Files{}, dir, nil, now)
	if err != nil {
		t.Fatal(err)
	}

	after, err := OpenWeb(durable.Files{}, dir, nil, now.AddDate(0, 0, leafDays-5))
	if err != nil {
		t.Fatal(err)
	}
	if after.Fingerprint == before.Fingerprint || !bytes.Equal(after.Certificate.Leaf.RawSubjectPublicKeyInfo, before.Certificate.Leaf.RawSubjectPublicKeyInfo) {
		t.Error("the certificate was not renewed, or has another key")
	}
}
