package store

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/disk"
)

// DiskCandidates is like disk.Allowlist.Candidates, without the places that this machine uses for
// something else. Unless gateway is empty, it also leaves out the disks that other gateways have
// used.
func (s *Store) DiskCandidates(gateway string, taken []string) []disk.Candidate {
	return slices.DeleteFunc(s.opt.DiskPlaces.Candidates(taken), func(c disk.Candidate) bool {
		reserved := s.opt.DiskPlace != nil && s.opt.DiskPlace(c.Place) != nil
		foreign := gateway != "" && !s.Claims.openTo(gateway, c.Spec())
		return reserved || foreign
	})
}

// openTo reports whether the place of s has no claim, or one of the gateway.
func (c *Claims) openTo(gateway string, s disk.Spec) bool {
	place, _ := identify(s)
	var old claim
	err := durable.ReadJSON(c.path(place), claimBytesMax, &old)
	return errors.Is(err, fs.ErrNotExist) || old.Gateway == gateway
}
