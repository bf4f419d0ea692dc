package store

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
)

// DiskCandidates is like disk.Allowlist.Candidates, with the cluster's standby directory, and
// without the places that this machine uses for something else. Unless gateway is empty, it also
// leaves out the disks that other gateways have used.
func (s *Store) DiskCandidates(gateway string, taken []string) []disk.Candidate {
	all := s.opt.DiskPlaces.Candidates(taken)
	dir := s.standbyDirectory()
	if dir != "" && !slices.ContainsFunc(all, func(c disk.Candidate) bool { return c.Place == dir }) {
		all = slices.Insert(all, 0, disk.Candidate{Place: dir, State: disk.CandidateDirectory, Size: reserve.Measure(dir).Available()})
	}

	return slices.DeleteFunc(all, func(c disk.Candidate) bool {
		reserved := s.opt.DiskPlace != nil && s.opt.DiskPlace(c.Place, true) != nil
		foreign := gateway != "" && !s.Claims.openTo(gateway, c.Spec())
		return reserved || foreign
	})
}

// standbyDirectory returns the cluster's default directory for standby disks if it is at this node,
// and otherwise "".
func (s *Store) standbyDirectory() (dir string) {
	s.raft.Read(func(st *meta.State) {
		if d := st.Defaults(); d.StandbyNode == s.raft.Name() {
			dir = d.StandbyDirectory
		}
	})
	return dir
}

// openTo reports whether the place of s has no claim, or one of the gateway.
func (c *Claims) openTo(gateway string, s disk.Spec) bool {
	place, _ := identify(s)
	var old claim
	err := durable.ReadJSON(c.path(place), claimBytesMax, &old)
	return errors.Is(err, fs.ErrNotExist) || old.Gateway == gateway
}
