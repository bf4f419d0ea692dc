package protect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// DiskNames maps the names that disks have in a source to those that they have in the machine's
// recovery points. The names differ in the copy of a physical server, whose disk vda may be the
// server's nvme0n1. The values are distinct.
type DiskNames map[string]string

// addedSuffix ends the name of an added disk whose own name belongs to another disk in the points.
const addedSuffix = "-added"

// InPoints returns the name that a disk of the source has in the recovery points.
func (n DiskNames) InPoints(disk string) string {
	name := disk
	for slices.Contains(slices.Collect(maps.Values(n)), name) {
		name += addedSuffix
	}
	return cmp.Or(n[disk], name)
}

// InSource is the inverse of InPoints.
func (n DiskNames) InSource(name string) string {
	for disk, mapped := range n {
		if mapped == name {
			return disk
		}
	}
	if disk, _, _ := strings.Cut(name, addedSuffix); n.InPoints(disk) == name {
		return disk
	}
	return name
}

// Apply returns a Target that translates the names of the disks for t.
func (n DiskNames) Apply(t LocalTarget) LocalTarget {
	if len(n) == 0 {
		return t
	}
	return renamingTarget{t, n}
}

type renamingTarget struct {
	next  LocalTarget
	names DiskNames
}

func (t renamingTarget) rename(at api.RoundDiskName) api.RoundDiskName {
	at.Disk = t.names.InPoints(at.Disk)
	return at
}

func (t renamingTarget) Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	return t.next.Report(ctx, machine, in)
}

func (t renamingTarget) BeginRound(ctx context.Context, machine string, in api.RoundBegin) (api.Round, error) {
	own := in.Disks
	in.Disks = slices.Clone(own)
	for i, d := range own {
		in.Disks[i].Name = t.names.InPoints(d.Name)
	}
	out, err := t.next.BeginRound(ctx, machine, in)
	out.Disks = slices.Clone(out.Disks)
	for i := range out.Disks {
		out.Disks[i].Name = own[i].Name
	}
	return out, err
}

func (t renamingTarget) RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	return t.next.RoundHashes(ctx, t.rename(at), off, n)
}

func (t renamingTarget) LocalHashes(ctx context.Context, at api.RoundDiskName, off, n int64) (Hashes, error) {
	return t.next.LocalHashes(ctx, t.rename(at), off, n)
}

func (t renamingTarget) WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error {
	return t.next.WriteRound(ctx, t.rename(at), p, off)
}

func (t renamingTarget) ZeroRound(ctx context.Context, at api.RoundDiskName, off, n int64) error {
	return t.next.ZeroRound(ctx, t.rename(at), off, n)
}

func (t renamingTarget) SealRound(ctx context.Context, machine, round string, in api.RoundSeal) (api.SealedRound, error) {
	if in.Machine != nil {
		in.Machine = new(*in.Machine)
		in.Machine.Disks = slices.Clone(in.Machine.Disks)
		for i, d := range in.Machine.Disks {
			disk := strings.TrimPrefix(d.Volume, api.MachineVolume(machine, ""))
			in.Machine.Disks[i].Volume = api.MachineVolume(machine, t.names.InPoints(disk))
		}
	}
	return t.next.SealRound(ctx, machine, round, in)
}

func (t renamingTarget) AbortRound(ctx context.Context, machine, round string, in api.RoundAbort) error {
	if found := in.Difference; found != nil {
		in.Difference = &api.RoundDifference{Disk: t.names.InPoints(found.Disk), Chunks: found.Chunks}
	}
	return t.next.AbortRound(ctx, machine, round, in)
}

func (t renamingTarget) Backlog(machine, round string, disks DiskReader) (Backlog, error) {
	return t.next.Backlog(machine, round, renamingReader{disks, t.names})
}

type renamingReader struct {
	source DiskReader
	names  DiskNames
}

func (r renamingReader) ReadDisk(disk string, p []byte, off int64) error {
	return r.source.ReadDisk(r.names.InSource(disk), p, off)
}
