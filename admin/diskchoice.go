package admin

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// chosenDisk is a candidate that suits a volume.
type chosenDisk struct {
	api.DiskCandidate
	erase  bool
	isFile bool // the user has given the path of a file instead of a candidate
}

func chooseDisk(ctx context.Context, b Backend, volume string, choice api.DiskChoice) (api.Disk, error) {
	v, err := findVolume(ctx, b, volume)
	if err != nil {
		return api.Disk{}, err
	}
	chosen, err := checkChoice(ctx, b.Disks, choice, v.Size)
	if err != nil {
		return api.Disk{}, err
	}
	return b.Disks.AddDisk(ctx, chosen.request(v))
}

// checkChoice checks a choice for a volume of the given size against the present list of
// candidates.
func checkChoice(ctx context.Context, disks Disks, choice api.DiskChoice, size int64) (chosenDisk, error) {
	if path.IsAbs(choice.Candidate) { // the node checks the path when the disk is added
		return chosenDisk{DiskCandidate: api.DiskCandidate{Place: choice.Candidate}, isFile: true}, nil
	}

	all, err := disks.DiskCandidates(ctx)
	if err != nil {
		return chosenDisk{}, err
	}
	i := slices.IndexFunc(all, func(c api.DiskCandidate) bool { return c.ID == choice.Candidate })
	if i < 0 {
		err := fmt.Errorf("%w: no node offers %q for a standby disk", api.ErrInvalid, choice.Candidate)
		return chosenDisk{}, api.Advise(err, "check that the disk is attached and its node is online, and load the list again")
	}
	chosen := chosenDisk{DiskCandidate: all[i], erase: choice.Erase}
	return chosen, chosen.check(size)
}

func (c chosenDisk) check(size int64) error {
	switch {
	case c.isFile, c.State == api.CandidateDirectory:
	case !c.State.Usable():
		return fmt.Errorf("%w: the disk %s cannot be chosen: %s", api.ErrConflict, c.ID, c.State.Text())
	case c.Size < size:
		err := fmt.Errorf("%w: the disk %s is %s smaller than the volume", api.ErrInvalid, c.ID, humanize.IBytes(uint64(size-c.Size)))
		return api.Advise(err, "enlarge it, or choose another one")
	case c.State == api.CandidateHasData && !c.erase:
		err := fmt.Errorf("%w: the disk %s has data, and was left unchanged", api.ErrConflict, c.ID)
		return api.At("erase", api.Advise(err, "choose another disk; or, if nobody needs that data, confirm that Weir may erase it"))
	}

	return nil
}

// addTo makes the disk a standby disk of a new volume. It checks the size again, because that of an
// adopted or imported volume is not known in advance.
func (c chosenDisk) addTo(ctx context.Context, disks Disks, v api.Volume) error {
	if err := c.check(v.Size); err != nil {
		return err
	}
	_, err := disks.AddDisk(ctx, c.request(v))
	return err
}

func (c chosenDisk) request(v api.Volume) api.DiskAdd {
	add := api.DiskAdd{Volume: v.ID, Node: c.Node, Kind: "block", Place: c.Place}
	switch {
	case c.isFile:
		add.Kind = "raw"
	case c.State == api.CandidateDirectory:
		add.Kind = "raw"
		add.Place = api.StandbyFile(c.Place, v.Name, v.ID)
	case c.erase:
		add.Policy = "erase"
	}
	return add
}
