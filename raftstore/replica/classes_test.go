package replica

import (
	"context"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// classPeer is a peer that lists classes.
type classPeer struct{ peer }

func (p *classPeer) Content(ctx context.Context, q ident.Point, v ident.VolumeID, off, n int64) (Explanation, error) {
	r, err := p.point(q)
	if err != nil {
		return Explanation{}, err
	}
	return r.Content(ctx, v, off, n, 1<<16)
}

func TestCatchUpKeepsClasses(t *testing.T) {
	src := newSource(t, 1)
	v := src.addVolume(1<<20 + 512)
	v.write(0, src.random(1<<20+512))
	src.seal()
	v.write(5000, src.random(10))
	v.write(101000, src.random(9000))
	last := src.seal()
	from := &classPeer{peer{having(t, src, last)}}
	to := &classPeer{peer{newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })}}
	to.n.keep(src, last)
	to.n.check(last)

	want, err := from.Content(t.Context(), last.point, v.id, 0, 0)
	if err != nil || want.Totals[classify.SmallData].Chunks == 0 {
		t.Fatalf("the peer has %+v, %v", want, err)
	}
	if got, err := to.Content(t.Context(), last.point, v.id, 0, 0); err != nil || !slices.Equal(got.Changes, want.Changes) {
		t.Errorf("the copy has %+v, %v; want %+v", got.Changes, err, want.Changes)
	}
}
