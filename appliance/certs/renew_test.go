package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// renewable creates a CA in DIR/ca, and a gateway certificate in DIR/gw issued at the given time.
func renewable(t *testing.T, at time.Time) (*Authority, *Loaded) {
	t.Helper()
	dir := t.TempDir()
	a, err := NewAuthority(filepath.Join(dir, "ca"), at)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Issue(filepath.Join(dir, "gw"), Gateway, "gw", at); err != nil {
		t.Fatal(err)
	}

	l, err := Open(filepath.Join(dir, "gw"))
	if err != nil {
		t.Fatal(err)
	}
	return a, l
}

func TestRenewalByAWrongClock(t *testing.T) {
	now := time.Now()
	a, l := renewable(t, now)
	for _, years := range []int{-30, 30} {
		info, err := a.RenewIn(l.dir, now.AddDate(years, 0, 0))
		if err == nil {
			_, err = Load(l.dir, now)
		}
		if err != nil || info.NotAfter.After(a.cert.NotAfter) {
			t.Errorf("renewed by a clock that is %d years off: ends %v, %v", years, info.NotAfter, err)
		}
	}

	if err := l.Valid(now.AddDate(-1, 0, 0)); err == nil || !strings.Contains(err.Error(), "set the clock") {
		t.Errorf("before it begins: %v", err)
	}
}

func TestOnlyOwnCertificatesAreRenewed(t *testing.T) {
	a, l := renewable(t, time.Now().AddDate(-1, 0, 0))
	_, other := renewable(t, time.Now())
	if _, err := a.RenewIn(other.dir, time.Now()); err == nil {
		t.Error("the certificate of another authority was renewed")
	}
	if err := l.use(other.leaf()); err == nil {
		t.Error("another certificate was taken for a renewal")
	}
}

// A failed renewal is reported, and a certificate placed in the directory manually is used at once.
func TestRenewedByHand(t *testing.T) {
	a, l := renewable(t, time.Now().AddDate(-3, 0, 0))
	l.FollowRenewals()
	conf, offline := l.TLS(), errors.New("offline")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	r := Renewer{
		Loaded:       l,
		AuthorityDir: l.dir,
		Now:          time.Now,
		Ask:          func(context.Context, *tls.Config) ([]byte, error) { return nil, offline },
		Tell: func(_ time.Time, err error) {
			if !errors.Is(err, offline) {
				cancel()
			} else if _, err := a.RenewIn(l.dir, time.Now()); err != nil {
				t.Error(err)
			}
		},
	}

	r.Run(ctx)
	if shown, _ := conf.GetClientCertificate(nil); shown.Leaf.NotAfter.Before(time.Now()) {
		t.Errorf("a configuration of before the renewal shows a certificate that ended %v", shown.Leaf.NotAfter)
	}
}
