package replica

import "github.com/weirstor/weir/intercept/ident"

// SetObjects tells which objects there are, all of them.
func (s *Set) SetObjects(all []BucketObject) {
	if s.bucket != nil {
		s.bucket.Set(all)
	}
}

// ChangeObjects tells of objects that are new or condemned or spared, and of such as are deleted.
func (s *Set) ChangeObjects(changed []BucketObject, gone []uint32) {
	if s.bucket != nil {
		s.bucket.Change(changed, gone)
	}
}

// ObjectUse looks at the objects of the groups for which follows is true, at most limit of each kind. While the disk of the
// index is full it confirms only what it has confirmed before.
func (s *Set) ObjectUse(follows func(ident.GroupID) bool, limit int) (Objects, error) {
	if s.bucket == nil {
		return Objects{}, nil
	}
	return s.bucket.Unused(follows, limit)
}

// BucketErr returns what keeps this node from using the bucket; nil if nothing does.
func (s *Set) BucketErr() error {
	if s.bucket == nil {
		return nil
	}
	return s.bucket.Err()
}

// LocalBytes is the size of the store packs on this node that wait for the bucket, bytes.
func (s *Set) LocalBytes() int64 {
	_, n := s.store.Packs.Usage()
	return n - s.deleter.LingeringBytes()
}

// Told returns the number of the newest point of a group of which this node has told the bucket since it was opened; 0: none.
func (s *Set) Told(id ident.GroupID) uint64 {
	if s.bucket == nil {
		return 0
	}
	return s.bucket.ManifestPoint(id)
}

// Untold is how many groups of which this node tells the bucket have a newer point than the newest that the bucket knows of.
func (s *Set) Untold() (groups int) {
	if s.bucket == nil {
		return 0
	}
	for _, g := range s.groups.All() {
		newest := g.Newest()
		if newest != nil && newest.Number != s.Told(g.ID()) && s.bucket.Rank(g.ID()) == 0 {
			groups++
		}
	}
	return groups
}
