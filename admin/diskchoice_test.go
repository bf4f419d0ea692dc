package admin

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestDiskChoice(t *testing.T) {
	for _, c := range []struct {
		candidate string
		erase     bool
		size      int64
		want      string // kind, place and policy
		err       error
	}{
		{"blank", false, 4096, "block /dev/disk/by-id/a ", nil},
		{"blank", true, 8192, "", api.ErrInvalid},
		{"data", false, 4096, "", api.ErrConflict},
		{"data", true, 4096, "block /dev/disk/by-id/b erase", nil},
		{"used", true, 4096, "", api.ErrConflict},
		{"unnamed", true, 4096, "", api.ErrConflict},
		{"removed", true, 4096, "", api.ErrInvalid},
		{"/srv/own.img", true, 8192, "raw /srv/own.img ", nil},
		{"dir", true, 8192, "raw /srv/web-01234567.img ", nil},
	} {
		chosen, err := checkChoice(t.Context(), newFake(), api.DiskChoice{Candidate: c.candidate, Erase: c.erase}, c.size)
		if !errors.Is(err, c.err) {
			t.Errorf("%+v: %v", c, err)
		}
		add := chosen.request(api.Volume{Name: "web", ID: "01234567-89ab"})
		if got := add.Kind + " " + add.Place + " " + add.Policy; err == nil && got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
