package recovery

import (
	"context"
	"fmt"
	"maps"

	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
)

// objectTable identifies the objects to which an index refers by number.
type objectTable struct {
	byNumber map[uint32]meta.Object          // with storepack.Shared set
	unlisted map[storepack.Nonce]meta.Object // in the bucket, but in no State; they have no number
	last     uint32                          // the highest number, without storepack.Shared
}

func newObjectTable(states []*meta.State) *objectTable {
	t := &objectTable{byNumber: map[uint32]meta.Object{}, unlisted: map[storepack.Nonce]meta.Object{}}
	for _, s := range states {
		for _, o := range s.Objects.All() {
			t.byNumber[o.Number|storepack.Shared], t.last = o, max(t.last, o.Number)
		}
	}
	return t
}

// addUnlisted reads the catalogues of the other objects in the bucket, which were mostly uploaded
// after their group's last manifest. The size of a catalogue's copy gives its offset.
func (t *objectTable) addUnlisted(ctx context.Context, p *manifests) error {
	sizes := maps.Clone(p.sizes)
	for _, o := range t.byNumber {
		delete(sizes, o.ID)
	}

	var objects []meta.Object
	for id, size := range sizes {
		if size.Catalogue > 0 && size.Object > size.Catalogue {
			objects = append(objects, meta.Object{ID: id, Size: size.Object, Catalogue: size.Object - size.Catalogue})
		}
	}

	return p.catalogues(ctx, objects, func(o meta.Object, c *storepack.Catalogue) error {
		o.Group = c.Group
		for _, r := range c.Contents(0) {
			o.Newest = max(o.Newest, r.Head.Point)
		}
		t.unlisted[c.Nonce] = o
		return nil
	})
}

// neededBy returns the objects in which an index has live blocks, and whether all of them are
// known.
func (t *objectTable) neededBy(c *index.Contents) (objects []meta.Object, known bool) {
	for no, nonce := range c.Objects {
		o, ok := t.byNumber[no]
		if !ok {
			if o, ok = t.unlisted[nonce]; !ok {
				return nil, false
			}
			o.Number = no &^ storepack.Shared
		}
		objects = append(objects, o)
	}
	return objects, true
}

// lost returns an error for each object that the bucket does not list with its size.
func (t *objectTable) lost(sizes map[pack.ID]bucket.Sizes) map[uint32]error {
	lost := map[uint32]error{}
	for no, o := range t.byNumber {
		if size := sizes[o.ID].Object; size == 0 {
			lost[no] = fmt.Errorf("%w: object %s of the bucket", storepack.ErrNotFound, o.ID)
		} else if size < o.Size {
			lost[no] = fmt.Errorf("%w: object %s of the bucket has %d of %d bytes", storepack.ErrDamaged, o.ID, size, o.Size)
		}
	}
	return lost
}
