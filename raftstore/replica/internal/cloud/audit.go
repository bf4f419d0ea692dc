package cloud

import (
	"context"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Audit returns those of the given objects that the bucket does not list with their size. It also
// restores the copies of catalogues that are missing or, with readCopies, damaged.
func (h *Objects) Audit(ctx context.Context, numbers []uint32, readCopies bool) (unlisted map[uint32]bool, err error) {
	sizes, err := h.bucket.Sizes(ctx)
	if err != nil {
		return nil, err
	}

	unlisted = map[uint32]bool{}
	for _, no := range numbers {
		o, unknown := h.Find(no)
		switch listed := sizes[o.ID]; {
		case unknown != nil || h.s.Index.Packs.Usage(no).Live == 0:
		case listed.Object != o.Size:
			unlisted[no] = true
		case err != nil: // the bucket has failed
		case listed.Catalogue != o.Size-o.Catalogue:
			err = restoreCatalogueCopy(ctx, h, o)
		case readCopies:
			if _, err = catalogueCopy(ctx, h, o); store.IsDamage(err) {
				err = restoreCatalogueCopy(ctx, h, o)
			}
		}
	}

	return unlisted, err
}

// restoreCatalogueCopy copies the catalogue of an object, or notes that the object is damaged.
func restoreCatalogueCopy(ctx context.Context, h *Objects, o BucketObject) error {
	b, err := h.bucket.Fetch(ctx, o.ID, o.Catalogue, o.Size-o.Catalogue)
	if err == nil {
		_, err = storepack.ParseCatalogue(b, o.Catalogue, h)
	}
	if err == nil {
		return h.bucket.PutCatalogue(ctx, o.ID, b)
	}

	if err = objectError(o, err); store.IsDamage(err) {
		h.s.DamagedPacks.Note(o.Pack, err)
		return nil
	}

	return err
}

// catalogueCopy reads the second copy of an object's catalogue. It says nothing about whether the
// object exists.
func catalogueCopy(ctx context.Context, h *Objects, o BucketObject) (c *storepack.Catalogue, err error) {
	b, err := h.bucket.Catalogue(ctx, o.ID)
	if err == nil {
		c, err = storepack.ParseCatalogue(b, o.Catalogue, h)
	}
	return c, objectError(o, err)
}
