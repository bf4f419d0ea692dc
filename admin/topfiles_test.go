package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) TopFiles(_ context.Context, volume string, limit int) (api.TopFiles, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if _, err := f.volumeLocked(volume); err != nil {
		return api.TopFiles{}, err
	}

	return api.TopFiles{
		Volume: volume,
		Files: []api.TopFile{{
			Path:  "/a",
			Inode: 12,
			Type:  "file",
			Wire:  int64(limit),
		}},
	}, nil
}

func TestTopFiles(t *testing.T) {
	_, h := start(t, newFake(), true)
	c, ctx := connect(t, h, testToken), t.Context()
	if _, err := c.TopFiles(ctx, "v", 3); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a volume that is not there: %v", err)
	}
	if _, err := c.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}

	for limit, want := range map[int]int64{0: 20, 3: 3} {
		if v, err := c.TopFiles(ctx, "v", limit); err != nil || v.Volume != "v" || len(v.Files) != 1 || v.Files[0].Wire != want {
			t.Errorf("limit %d: %+v, %v", limit, v, err)
		}
	}

	if _, err := c.TopFiles(ctx, "v", -1); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a limit below zero: %v", err)
	}
}
