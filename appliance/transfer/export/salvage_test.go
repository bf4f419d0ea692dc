package export

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// failing is a Source whose requests fail with err if they touch the range bad.
type failing struct {
	memory
	bad Range
	err error
}

func (f *failing) Content(ctx context.Context, off, n int64) (io.ReadCloser, error) {
	if off < f.bad.End() && f.bad.Off < off+n {
		return nil, f.err
	}
	return f.memory.Content(ctx, off, n)
}

func TestSalvage(t *testing.T) {
	content := bytes.Repeat([]byte{7}, 200<<10+512)
	v, bad := Volume{Size: int64(len(content))}, Range{Off: 92 << 10, Len: 20 << 10}
	var out bytes.Buffer
	lost, err := Salvage(t.Context(), &failing{memory{b: content}, bad, api.ErrDiffers}, v, NewPipe(&out), nil)
	want := bytes.Clone(content)
	clear(want[bad.Off:bad.End()])

	if err != nil || !slices.Equal(lost, []Range{bad}) || !bytes.Equal(out.Bytes(), want) {
		t.Errorf("lost %v, want %v; %d bytes; %v", lost, bad, out.Len(), err)
	}

	lost, err = Salvage(t.Context(), &failing{memory{b: content}, bad, api.ErrUnavailable}, v, NewPipe(io.Discard), nil)
	if !errors.Is(err, api.ErrUnavailable) || len(lost) > 0 {
		t.Errorf("an outage: lost %v, %v", lost, err)
	}
	if _, err := Salvage(t.Context(), &memory{b: content}, v, NewPipe(io.Discard), nil); !errors.Is(err, ErrMismatch) {
		t.Errorf("a wrong state hash without lost blocks: %v", err)
	}
}
