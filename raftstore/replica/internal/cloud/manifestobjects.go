package cloud

import (
	"errors"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
)

// addManifestObjects protects the objects of a new manifest from deletion, in addition to those of
// the previous one.
func (h *Objects) addManifestObjects(id ident.GroupID, objects *roaring64.Bitmap) error {
	h.mu.Lock()
	both := objects.Clone()
	if h.manifests[id] != nil {
		both.Or(h.manifests[id])
	}

	gone := false
	for it := objects.Iterator(); it.HasNext(); {
		o := h.byNumber[uint32(it.Next())]
		gone = gone || o == nil || o.Condemned && !h.usedLocked(o) // the node has not confirmed the deletion of an object in use
	}

	if !gone {
		h.manifests[id] = both
	}
	h.mu.Unlock()

	if gone {
		return errors.New("an object that a manifest needs is being deleted; the manifest is written again")
	}
	return h.s.Index.Objects.PutManifest(id, both)
}

// setManifestObjects protects exactly the given objects for the group's manifest.
func (h *Objects) setManifestObjects(id ident.GroupID, objects *roaring64.Bitmap) error {
	if err := h.s.Index.Objects.PutManifest(id, objects); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.manifests[id] = objects
	return nil
}

// HasManifest reports whether this node protects objects for a manifest of the group.
func (h *Objects) HasManifest(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.manifests[id] != nil
}

// dropManifestObjects stops protecting objects for the group's manifest.
func (h *Objects) dropManifestObjects(id ident.GroupID) error {
	h.mu.Lock()
	_, had := h.manifests[id]
	delete(h.manifests, id)
	delete(h.manifestPoint, id)
	h.mu.Unlock()
	if !had {
		return nil
	}
	return h.s.Index.Objects.ForgetManifest(id)
}

func (h *Objects) setManifestPoint(id ident.GroupID, number uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.manifestPoint[id] = number
}

// manifestHasDead reports whether the group's manifest protects an object that no index entry
// refers to.
func (h *Objects) manifestHasDead(id ident.GroupID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.manifests[id] == nil {
		return false
	}
	for it := h.manifests[id].Iterator(); it.HasNext(); {
		if no := uint32(it.Next()); h.byNumber[no] != nil && h.s.Index.Packs.Usage(no).Live == 0 {
			return true
		}
	}
	return false
}

// ManifestPoint returns the number of the newest point in a manifest that this node has written for
// the group since Open, or 0.
func (h *Objects) ManifestPoint(id ident.GroupID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.manifestPoint[id]
}

func (h *Objects) groupsWithManifest() []ident.GroupID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.manifests))
}

// manifestObjects returns the objects that are protected for the group's manifest. The result must
// not be modified.
func (h *Objects) manifestObjects(id ident.GroupID) *roaring64.Bitmap {
	h.mu.Lock()
	defer h.mu.Unlock()
	if named := h.manifests[id]; named != nil {
		return named
	}
	return roaring64.New()
}

// foreign returns those of the objects that belong to other groups than id.
func (h *Objects) foreign(id ident.GroupID, objects *roaring64.Bitmap) (list []uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for it := objects.Iterator(); it.HasNext(); {
		if o := h.byNumber[uint32(it.Next())]; o != nil && o.Group != id {
			list = append(list, o.Pack)
		}
	}
	return list
}
