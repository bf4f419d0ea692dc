package convert

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// ToVolume decodes a volume ID.
func ToVolume(b []byte) (ident.VolumeID, error) {
	u, err := rpc.ToUUID(b)
	if err != nil {
		return ident.VolumeID{}, fmt.Errorf("volume: %w", err)
	}
	return ident.VolumeID{UUID: u}, nil
}

// ToPoint decodes a required point.
func ToPoint(m *rpc.Point) (ident.Point, error) {
	p, err := rpc.ToPoint(m)
	if err == nil && p.IsZero() {
		err = fmt.Errorf("%w: no point given", rpc.ErrBadRequest)
	}
	return p, err
}

// FromVolumes encodes volumes, except for those that are still being moved into the group.
func FromVolumes(volumes []chain.VolumeState) []*rpc.VolumeState {
	return slices.DeleteFunc(FromAllVolumes(volumes), func(v *rpc.VolumeState) bool { return ident.IsIncoming(v.GetName()) })
}

// FromAllVolumes encodes volumes, including those that are still being moved into the group.
func FromAllVolumes(volumes []chain.VolumeState) []*rpc.VolumeState {
	out := make([]*rpc.VolumeState, len(volumes))
	for i, v := range volumes {
		state := v.State.Bytes()
		m := &rpc.VolumeState{
			Volume:    v.Volume.UUID[:],
			Name:      v.Name,
			Size:      v.Size,
			BlockSize: uint32(v.BlockSize),
			StateHash: state[:],
			Partial:   v.Partial,
			Scheme:    rpc.FromScheme(v.Scheme),
		}

		for _, c := range v.Counts {
			m.Classes = append(m.Classes, &rpc.ClassCount{
				Chunks:     c.Chunks,
				HostBytes:  c.HostBytes,
				WireBytes:  c.WireBytes,
				ShareBytes: c.ShareBytes,
			})
		}

		out[i] = m
	}

	return out
}

// FromExtents encodes extents.
func FromExtents(extents []target.Extent) []*rpc.Extent {
	out := make([]*rpc.Extent, len(extents))
	for i, e := range extents {
		out[i] = &rpc.Extent{Offset: e.Off, Length: e.Len, Kind: uint32(e.Kind)}
	}
	return out
}

// ToExtents decodes extents.
func ToExtents(extents []*rpc.Extent) []target.Extent {
	out := make([]target.Extent, len(extents))
	for i, e := range extents {
		out[i] = target.Extent{Off: e.GetOffset(), Len: e.GetLength(), Kind: target.ExtentKind(e.GetKind())}
	}
	return out
}

// DiskSpec converts a standby disk in the State to the form that package replica takes.
func DiskSpec(d meta.Disk) replica.DiskSpec {
	return replica.DiskSpec{
		ID:     d.ID,
		Group:  d.Group,
		Volume: d.Volume,
		Kind:   disk.Kind(d.Kind),
		Place:  d.Place,
		Policy: disk.Policy(d.Policy),
	}
}

// FromRetention encodes a retention rule.
func FromRetention(r meta.Rule, journal time.Duration) *rpc.RetentionRule {
	return &rpc.RetentionRule{
		Last:           r.Last,
		Minutely:       r.Minutely,
		Hourly:         r.Hourly,
		Daily:          r.Daily,
		Weekly:         r.Weekly,
		Monthly:        r.Monthly,
		Yearly:         r.Yearly,
		JournalSeconds: uint32(journal / time.Second),
	}
}

// FromEntry describes a kept point, as far as the State knows it.
func FromEntry(e meta.Entry) (*rpc.PointInfo, error) {
	c, err := e.Commit()
	if err != nil {
		return nil, fmt.Errorf("point %s: %w", e.Point, err)
	}

	return &rpc.PointInfo{
		Point:     rpc.FromPoint(e.Point),
		Number:    e.Number,
		Name:      e.Name,
		Time:      e.Time,
		Volumes:   FromVolumes(c.Volumes),
		PackBytes: uint64(c.PackBytes()),

		GatewayTime: c.Time,
	}, nil
}
