package vmservice

import (
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
)

// oldHashes is the group.Similar of an adoption: the hashes of this gateway's outdated copy of the
// machine. They do not survive a restart. The VM's images are no substitute, because reading them
// takes longer than fetching all hashes over any but the slowest link.
type oldHashes map[ident.VolumeID]*intercept.OldLeaves

// openOldHashes must be called before the outdated copy is deleted.
func (s *Service) openOldHashes(machine string) oldHashes {
	g, err := s.groups.Find(machine)
	if err != nil || s.proc.InPair() { // a pair fetches the content
		return nil
	}
	hashes := oldHashes{}
	for _, v := range g.Path.Volumes() {
		if old, err := intercept.OpenOldLeaves(s.proc.Files.FS(), g.Home.Dir(), v.ID()); err == nil {
			hashes[v.ID()] = old
		}
	}
	return hashes
}

func (h oldHashes) Find(v intercept.OriginVolume) (_ blocksync.Local, ok bool) {
	old := h[v.ID]
	if old == nil || old.Load() != nil {
		return blocksync.Local{}, false
	}
	return blocksync.Local{Size: v.Size, Leaves: blockdiff.Stored(v.Scheme, old.Leaves), DataFrom: old.DataFrom}, true
}

func (h oldHashes) Close() {
	for _, old := range h {
		old.Close()
	}
}
