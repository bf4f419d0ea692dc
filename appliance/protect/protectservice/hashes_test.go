package protectservice

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
)

// inProcess is the protect.LocalTarget of one machine.
type inProcess struct{ direct }

func (inProcess) Backlog(string, string, protect.DiskReader) (protect.Backlog, error) {
	panic("blindSource is no DiskReader")
}

func (p inProcess) LocalHashes(ctx context.Context, at api.RoundDiskName, off, n int64) (protect.Hashes, error) {
	return p.m.localHashes(ctx, at, off, n)
}

// collided returns a machine whose copy has missed the replacement of a block by a colliding one.
// The copy is committed, and its group has a key.
func (r *rig) collided() *blindSource {
	const off = diskBytes - chunk
	before, after := leaftest.Colliding(r.t)
	round := r.begun()
	r.must(r.write(diskIn(round, "a"), before, off))
	r.sealed(round, api.RoundSeal{})
	r.commit()

	r.schemes = map[ident.VolumeID]leaf.Scheme{}
	for _, disk := range []string{"a", "b"} {
		r.fake.committed.Store(r.volumeName(disk), r.content(disk))
		r.schemes[r.volume(disk).ID()] = leaf.Scheme{}
	}
	r.commitSchemes()
	r.must(r.path.SetLeafKey(leaf.NewKey()))

	s := newBlindSource()
	copy(s.disks[0][off:], after)
	return s
}

// commitSchemes commits an empty epoch that lists the volumes.
func (r *rig) commitSchemes() {
	r.must(r.path.SealEmpty(r.t.Context()))
	e, err := r.path.Next(r.t.Context())
	r.must(err)
	defer e.Release()

	states := map[ident.VolumeID]leaf.State{}
	for id := range r.schemes {
		states[id] = leaf.State{}
	}

	p := ident.Point{Group: r.path.ID(), Timeline: r.path.Timeline(), End: e.End()}
	r.must(r.path.MarkSent(e, p))
	r.must(r.path.Committed(e, p, states, r.schemes))
}

func (r *rig) convert() {
	for id := range r.schemes {
		r.schemes[id] = r.path.LeafKey().Scheme()
	}
	r.commitSchemes()
}

//weir:extra
func TestCollidingBlocks(t *testing.T) {
	cases{
		"verify before the conversion": func(r *rig) {
			s := r.collided()
			r.run(s, false)
			r.expect(!r.verify().Equal, "the copy counts as equal")
			r.equals(s)
		},
		"check after the conversion": func(r *rig) {
			s := r.collided()
			r.convert()
			r.run(s, false)
			time.Sleep(2 * time.Minute)
			r.equals(s)
			r.expect(len(r.Suspect()) == 1, "the earlier points are not marked")
		},
		"request without a key": func(r *rig) {
			at := diskIn(r.begun(), "a")
			at.Keyed = false
			r.fails(api.ErrInvalid, errorOf(r.hashes(r.t.Context(), at, 0, chunk)))
		},
		"no local copy": func(r *rig) {
			s := r.collided()
			r.must(r.keep(api.LocalCopyNone))
			time.Sleep(time.Second)
			stop := r.runAt(inProcess{direct{m: r.machine}}, s)
			r.expect(r.verify().Suspect != nil, "before the conversion, the copy counts as equal")
			stop()

			r.convert()
			r.runAt(inProcess{direct{m: r.machine}}, s)
			time.Sleep(2 * time.Minute)

			got := make([]byte, leaf.BlockSize)
			r.must(r.volume("a").ReadAt(got, diskBytes-chunk)) // it is kept until its commit
			r.expect(bytes.Equal(got, s.content(0)[diskBytes-chunk:][:leaf.BlockSize]), "the block was not sent")
			r.expect(r.verify().Equal, "the repaired copy differs")
		},
		"keys": func(r *rig) {
			r.collided()
			first, second := r.begun().HashKey, r.begun().HashKey
			r.expect(len(first) == leaf.KeyBytes && !bytes.Equal(first, second), "two rounds have the same key")
			r.expect(!bytes.Equal(first, r.path.LeafKey().Bytes()), "the protector gets the leaf key")
		},
	}.run(t, protected)
}
