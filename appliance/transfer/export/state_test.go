package export

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
)

// keyedDaemon serves one volume whose state hash has a key.
type keyedDaemon struct {
	Client
	content memory
	volume  Volume
}

func (d *keyedDaemon) Snapshot(context.Context, string, string) (api.Snapshot, error) {
	state, err := d.volume.State.MarshalText()
	v := api.SnapshotVolume{Name: "v", ID: d.volume.ID.String(), Size: d.volume.Size, State: string(state), Keyed: true}
	return api.Snapshot{Volumes: []api.SnapshotVolume{v}}, err
}

func (d *keyedDaemon) PointRanges(_ context.Context, _, _, _ string, off int64) (api.PointRanges, error) {
	n := min(d.volume.Size-off, 2*salvageStep)
	return api.PointRanges{Items: []api.Range{{Off: off, Len: n}}, Next: off + n}, nil
}

func (d *keyedDaemon) PointContentWithState(ctx context.Context, _, _, _ string, off, n int64) (io.ReadCloser, error) {
	content, _ := d.content.Content(ctx, off, n)
	return d.volume.AppendState(content, off)
}

// A client that lacks the key still notices content that is not the point's.
func TestKeyedPoint(t *testing.T) {
	b, v := sample(1)
	v.Scheme = leaf.NewKey().Below(300)
	v.State = v.shareOf(b, 0)
	d := &keyedDaemon{content: memory{b: b}, volume: v}

	var plain, salvaged bytes.Buffer
	if err := Point(t.Context(), d, "g", "p", "v", NewPipe(&plain), func(api.Progress) {}); err != nil || !bytes.Equal(plain.Bytes(), b) {
		t.Errorf("the export differs: %v", err)
	}
	if _, err := SalvagePoint(t.Context(), d, "g", "p", "v", NewPipe(&salvaged), func(api.Progress) {}); err != nil || !bytes.Equal(salvaged.Bytes(), b) {
		t.Errorf("the salvaged export differs: %v", err)
	}

	b[5]++
	if err := Point(t.Context(), d, "g", "p", "v", NewPipe(io.Discard), func(api.Progress) {}); !errors.Is(err, ErrMismatch) {
		t.Errorf("with a wrong byte: %v", err)
	}
}
