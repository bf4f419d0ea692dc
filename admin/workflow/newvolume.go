package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// connectWait is how long a gateway that has just started may take to reach its cluster.
const connectWait = 15 * time.Second

// ProtectedVolume is a new volume with its standby disk, and the steps that attach it.
type ProtectedVolume struct {
	api.Volume
	StandbyDisk *api.Disk          `json:"standby_disk,omitempty"`
	Steps       []api.AttachRecipe `json:"steps"`
}

// CreateProtectedVolume creates a volume with a standby disk, and its group unless that exists. The
// group is named after the volume if in names none. standby is a directory or a blank disk that a
// node offers, as PLACE or NODE:PLACE; "" selects the usual directory.
//
// If the volume was created before an error, the result describes it, because its secret cannot be
// read again.
func CreateProtectedVolume(ctx context.Context, d *client.Client, in api.VolumeCreate, standby string) (v ProtectedVolume, err error) {
	choice, err := chooseStandby(ctx, d, standby)
	if err != nil {
		return v, err
	}

	in.Group = cmp.Or(in.Group, in.Name)
	if in.NewGroup, err = isNewGroup(ctx, d, in.Group); err != nil {
		return v, err
	}

	if in.Adopt == "" { // the gateway then undoes everything if the disk cannot be added
		in.Standby = &choice
	}
	if v.Volume, err = d.CreateVolume(ctx, in); err != nil {
		return v, err
	}

	v, err = DescribeProtected(ctx, d, v.Volume)
	if err != nil || in.Standby != nil {
		return v, err
	}

	disk, err := client.Do(ctx, d, calls.ChooseDisk, calls.ToVolume[api.DiskChoice]{Volume: v.Name, Body: choice})
	if err != nil {
		return v, api.Advise(fmt.Errorf("volume %s was created, but it has no standby disk: %w", v.Name, err), "%s",
			api.Step("to add one, give its path at the node", "weir disk add "+shell.Word(v.Name)+" raw PATH"))
	}
	v.StandbyDisk = &disk
	return v, nil
}

// ProtectImport makes an import create a standby disk and a group, as CreateProtectedVolume does.
// The gateway does all of that in the import's job, so it does not depend on the caller.
func ProtectImport(ctx context.Context, d *client.Client, in *calls.ImportVolumeIn, standby string) error {
	choice, err := chooseStandby(ctx, d, standby)
	if err != nil {
		return err
	}

	in.Standby = choice.Candidate
	in.Group = cmp.Or(in.Group, in.Volume)
	in.NewGroup, err = isNewGroup(ctx, d, in.Group)
	return err
}

func isNewGroup(ctx context.Context, d *client.Client, name string) (bool, error) {
	status, err := d.Status(ctx)
	return !slices.ContainsFunc(status.Groups, func(g api.Group) bool { return g.Name == name }), err
}

// DescribeProtected adds the standby disk, if there is one, and the steps to a new volume. The
// result has the volume even after an error.
func DescribeProtected(ctx context.Context, d *client.Client, volume api.Volume) (ProtectedVolume, error) {
	v := ProtectedVolume{Volume: volume}
	steps, err := client.Do(ctx, d, calls.GetAttachSteps, api.AttachRequest{Volume: v.Name})
	if err != nil {
		return v, err
	}
	v.Steps = steps.Steps

	disks, err := d.Disks(ctx)
	if i := slices.IndexFunc(disks, func(disk api.Disk) bool { return disk.VolumeID == v.ID }); i >= 0 {
		v.StandbyDisk = &disks[i]
	}
	return v, err
}

// chooseStandby returns the wanted place, or else the cluster's default directory, or else the
// first directory. It never chooses a disk for the user.
func chooseStandby(ctx context.Context, d *client.Client, wanted string) (api.DiskChoice, error) {
	all, err := diskCandidates(ctx, d)
	if err != nil {
		return api.DiskChoice{}, err
	}
	if wanted != "" {
		return findCandidate(all, wanted)
	}

	directories := slices.DeleteFunc(all, func(c api.DiskCandidate) bool { return c.State != api.CandidateDirectory })
	if len(directories) == 0 {
		return api.DiskChoice{}, api.Advise(fmt.Errorf("%w: no node offers a directory for standby disks; nothing was created", api.ErrConflict), "%s",
			api.Step("to create one, run on the standby host", "weir setup standby"))
	}

	defaults, err := client.Do(ctx, d, calls.GetDefaults, calls.None{})
	if err != nil {
		return api.DiskChoice{}, err
	}

	usual := slices.IndexFunc(directories, func(c api.DiskCandidate) bool {
		return c.Node == defaults.StandbyNode && c.Place == defaults.StandbyDirectory
	})

	return api.DiskChoice{Candidate: directories[max(usual, 0)].ID}, nil
}

func findCandidate(all []api.DiskCandidate, wanted string) (api.DiskChoice, error) {
	var offered []string
	for _, c := range all {
		if c.State != api.CandidateDirectory && c.State != api.CandidateBlank {
			continue
		}
		if c.ID == path.Clean(wanted) || c.Place == path.Clean(wanted) {
			return api.DiskChoice{Candidate: c.ID}, nil
		}
		offered = append(offered, c.ID)
	}

	return api.DiskChoice{}, api.Advise(fmt.Errorf("%w: %s is not a directory or a blank disk that a node offers; nothing was created", api.ErrInvalid, wanted),
		"the nodes offer %s", cmp.Or(shell.Join(offered...), "none; list them in their setting disk_places"))
}

func diskCandidates(ctx context.Context, d *client.Client) ([]api.DiskCandidate, error) {
	for end := time.Now().Add(connectWait); ; {
		list, err := client.Do(ctx, d, calls.ListDiskCandidates, calls.None{})
		if !errors.Is(err, api.ErrUnavailable) || time.Now().After(end) || backoff.Sleep(ctx, time.Second) != nil {
			return list.Items, err
		}
	}
}
