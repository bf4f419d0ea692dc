package bucket

import (
	"context"
	"strings"

	"github.com/weirstor/weir/replicate/pack"
)

func (b *Bucket) catalogue(id pack.ID) string {
	s := id.String()
	return b.name("catalogues", s[2:4], s)
}

// PutCatalogue stores a second copy of an object's catalogue, from which a recovery learns which
// blocks a lost object had.
func (b *Bucket) PutCatalogue(ctx context.Context, id pack.ID, content []byte) error {
	return b.overwrite(ctx, b.catalogue(id), content)
}

// Catalogue returns what PutCatalogue stored, or ErrNotFound.
func (b *Bucket) Catalogue(ctx context.Context, id pack.ID) ([]byte, error) {
	return b.get(ctx, b.catalogue(id), 0, -1)
}

// Sizes are the sizes of an object and of the copy of its catalogue. A size is 0 if that part is
// missing.
type Sizes struct{ Object, Catalogue uint32 }

// Sizes lists all objects and the copies of their catalogues. It downloads none of them.
func (b *Bucket) Sizes(ctx context.Context) (map[pack.ID]Sizes, error) {
	all := map[pack.ID]Sizes{}
	add := func(i Info) error {
		id, err := pack.ParseID(i.Name[strings.LastIndexByte(i.Name, '/')+1:])
		switch {
		case err != nil:
		case i.Name == b.object(id):
			all[id] = Sizes{uint32(i.Size), all[id].Catalogue}
		case i.Name == b.catalogue(id):
			all[id] = Sizes{all[id].Object, uint32(i.Size)}
		}
		return nil
	}

	if err := b.list(ctx, b.name("packs")+"/", add); err != nil {
		return nil, err
	}
	return all, b.list(ctx, b.name("catalogues")+"/", add)
}
