package replicate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
)

// An overwrite sends all missing blocks in one epoch. A group without a local copy would have to
// read them from its machine and hold them at once. Such a group is rebased instead: it is replaced
// by one that has the hashes of the provider's head, whose next round is an ordinary first copy or
// staged round.

// mustRebase reports whether the group is rebased where another one would overwrite the head.
func (s *Shipper) mustRebase() bool {
	return s.opt.Rebase != nil && !s.hasCopy() && s.opt.Group.Err() == nil && s.resync.stuck() == nil
}

// Complete reports whether h is a state to which the group can be recovered, and not part of a
// first copy.
func (h Head) Complete() bool {
	volumes := slices.DeleteFunc(slices.Clone(h.Volumes), func(v chain.VolumeState) bool { return ident.IsIncoming(v.Name) })
	return len(volumes) > 0 && !slices.ContainsFunc(volumes, func(v chain.VolumeState) bool { return v.Partial })
}

// CreateRebased creates the successor of old in the new directory dir. It has the volumes and the
// hashes of head, and no content. If head is zero, it has empty volumes like those of old.
func CreateRebased(ctx context.Context, old *intercept.Group, head Head, content Content, dir string, opt intercept.Options) error {
	if head.Point.IsZero() {
		return createEmptyLike(old, dir, opt)
	}

	head.Volumes = slices.Clone(head.Volumes)
	for i := range head.Volumes {
		head.Volumes[i].Partial = false // the first copy resumes
	}

	r := NewIncrementalRestore(RestoreOptions{
		Group:      old.ID(),
		Content:    content,
		Dir:        dir,
		Intercept:  opt,
		HashesOnly: true,
		Similar:    similarGroup{old},
	})
	defer r.Close()

	if err := r.Advance(ctx, head); err != nil {
		return err
	}

	r.into.SetLocalCopy(old.LocalCopy())
	return r.into.Finish()
}

// similarGroup is the Similar that has the leaves of an open group.
type similarGroup struct{ group *intercept.Group }

func (g similarGroup) Find(want intercept.OriginVolume) (_ blocksync.Local, ok bool) {
	for _, v := range g.group.Volumes() {
		if v.ID() == want.ID {
			return blocksync.Local{Size: v.Size(), Leaves: blockdiff.Stored(want.Scheme, v.Leaves), DataFrom: v.DataFrom}, true
		}
	}
	return blocksync.Local{}, false
}

func createEmptyLike(old *intercept.Group, dir string, opt intercept.Options) error {
	g, err := intercept.CreateWithID(dir, opt, old.ID())
	if err != nil {
		return err
	}

	err = g.SetLocalCopy(old.LocalCopy())
	if err == nil {
		err = g.SetLeafKey(old.LeafKey())
	}

	for _, v := range old.Volumes() {
		_, failed := g.CreateVolume(intercept.VolumeSpec{
			ID:        v.ID(),
			Name:      v.Name(),
			Size:      v.Size(),
			BlockSize: v.BlockSize(),
		})
		err = cmp.Or(err, failed)
	}

	return errors.Join(err, g.Close())
}
