package replica

import "github.com/weirstor/weir/intercept/ident"

// SetObjects replaces the list of objects in the bucket.
func (s *Set) SetObjects(all []BucketObject) {
	if s.bucket != nil {
		s.bucket.Set(all)
	}
}

// ChangeObjects reports objects that were added, condemned or spared, and the numbers of those that
// were deleted.
func (s *Set) ChangeObjects(changed []BucketObject, gone []uint32) {
	if s.bucket != nil {
		s.bucket.Change(changed, gone)
	}
}

// ObjectUse reports which objects this node no longer references. It examines the groups for which
// follows returns true, and the condemned objects of all groups. It lists at most limit objects of
// each kind. While the disk of the index is full, it confirms only objects that it has confirmed
// before.
func (s *Set) ObjectUse(follows func(ident.GroupID) bool, limit int) (UnusedObjects, error) {
	if s.bucket == nil {
		return UnusedObjects{}, nil
	}
	return s.bucket.Unused(follows, limit)
}

// BucketErr returns the errors that keep this node from using the bucket, or nil.
func (s *Set) BucketErr() error {
	if s.bucket == nil {
		return nil
	}
	return s.bucket.Err()
}

// LocalBytes returns the size of the local store packs that wait to be uploaded.
func (s *Set) LocalBytes() int64 {
	_, n := s.store.PackStore.Usage()
	return n - s.deleter.LingeringBytes(0)
}

// BacklogBytes is LocalBytes without the packs from before the node had a bucket.
func (s *Set) BacklogBytes() int64 {
	last, inherited := s.store.PackStore.Inherited()
	_, n := s.store.PackStore.Usage()
	return n - inherited - s.deleter.LingeringBytes(last)
}

// ManifestPoint returns the number of the group's newest point in a manifest that this node has
// written since Open, or 0.
func (s *Set) ManifestPoint(id ident.GroupID) uint64 {
	if s.bucket == nil {
		return 0
	}
	return s.bucket.ManifestPoint(id)
}

// PendingManifests returns how many of the groups whose manifest this node writes have a point that
// is newer than their manifest.
func (s *Set) PendingManifests() (groups int) {
	if s.bucket == nil {
		return 0
	}
	for _, g := range s.groups.All() {
		newest := g.Newest()
		if newest != nil && newest.Number != s.ManifestPoint(g.ID()) && s.bucket.Rank(g.ID()) == 0 {
			groups++
		}
	}
	return groups
}
