package sso

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// refusing counts the requests to an identity provider that refuses them all.
type refusing int

var errRefused = errors.New("refused")

func (n *refusing) RoundTrip(*http.Request) (*http.Response, error) {
	*n++
	return nil, errRefused
}

// Anybody can start a login, so logins must not each wait for an unreachable identity provider.
func TestDeadProviderIsAskedSeldom(t *testing.T) {
	asked, now := refusing(0), time.Unix(1_800_000_000, 0)
	p, err := New(Options{
		Issuer:   "https://id.example",
		ClientID: "weir",
		HTTP:     &http.Client{Transport: &asked},
		Roles:    map[auth.Role][]string{auth.Viewer: {"staff"}},
		Now:      func() time.Time { return now },
	})
	if err != nil {
		t.Fatal(err)
	}

	begin := func() {
		t.Helper()
		err := p.Begin(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/login/sso", nil), "/")
		if !errors.Is(err, api.ErrUnavailable) || !errors.Is(err, errRefused) {
			t.Errorf("%v", err)
		}
	}

	for range 10 {
		begin()
	}

	if asked != 1 {
		t.Errorf("it was asked %d times at once", asked)
	}

	now = now.Add(discoveryPause)
	if begin(); asked != 2 {
		t.Errorf("it was asked %d times, want 2", asked)
	}
}
