package admin

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func TestNoAdminTokenShortensALock(t *testing.T) {
	s, h := start(t, newFake(), true)
	token, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "boss", Role: "admin"})
	if err != nil {
		t.Fatal(err)
	}

	c := connect(t, h, token.Secret)
	if _, err := c.SetLock(t.Context(), "main", api.LockSet{Days: 30}); err != nil {
		t.Error(err)
	}
	if _, err := c.ThinPoints(t.Context(), "main", api.ThinRequest{}); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("thinning with an API token: %v", err)
	}
	if _, err := c.SetLock(t.Context(), "main", api.LockSet{Shorten: true}); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("shortening: %v", err)
	}

	off := calls.With[api.MinimumRetentionSet]{Body: api.MinimumRetentionSet{Shorten: true}}
	if _, err := client.Do(t.Context(), c, calls.SetMinimumRetention, off); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("shortening the minimum retention: %v", err)
	}
}
