package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// RestoreOptions specify the group to restore, the destination and the gateway that takes the group
// over.
type RestoreOptions struct {
	Group       ident.GroupID
	GroupName   string
	Provider    Provider
	Content     Content
	Gateway     ident.UUID // ID of the gateway's data directory
	GatewayName string
	Cluster     ident.ClusterID // zero: not known yet

	Dir       string                               // directory for the new group; may hold data from an earlier attempt, but not a group
	Intercept intercept.Options                    // options of the new group
	Report    func(step string, done, total int64) // reports progress in bytes of the volumes

	// Near is an optional local source that may have the point's content. It fills p from byte off
	// of a volume, or returns false if it cannot. A block from Near is used only if its hash
	// matches the point's leaf.
	Near func(v ident.VolumeID, p []byte, off int64) bool

	// InPlace is optional. With it, Keep must durably store each point that
	// IncrementalRestore.Advance has completed.
	InPlace intercept.InPlace
	Keep    func(intercept.Origin) error

	// Force takes the group without waiting for its gateway to send its last writes. It also allows
	// what LossAccepted does.
	Force bool

	// LossAccepted is the group's newest point at a time when its gateway was known to be down.
	// Only while that is the newest point may the restore fall back to an earlier one, or leave out
	// a volume that is in its first sync.
	LossAccepted ident.Point

	// HashesOnly restores no content, and makes the group keep intercept.HashesOnly. It must then
	// be protected as the copy of a VM.
	HashesOnly bool

	// Similar is optional, and is used only with HashesOnly.
	Similar Similar

	// Images describes the disks of Continue. The provider refuses the takeover if they do not fit
	// the group's volumes.
	Images []chain.Image

	// Holds is optional. It returns the content that the image of v has unless its medium is
	// damaged, or false if that is not known. v is the volume at p, the point from which the group
	// continues.
	Holds func(p ident.Point, v chain.VolumeState) (Held, bool)

	// TrustImages makes Continue skip CheckSwapped.
	TrustImages bool

	// NamesInUse lists the volumes of the gateway's other groups. The provider refuses the takeover
	// if the group has one of the names.
	NamesInUse []string

	// CheckSpace is optional. It returns an error if n more bytes may not be written to Dir.
	CheckSpace func(n int64) error
}

// The steps that RestoreOptions.Report is called with, as text for display.
const (
	StepRereading = "reading what is there already"
	StepFilling   = "comparing and fetching"
	StepHashes    = "fetching the hashes of the disks"
)

// Filled is the result of Restore, of Continue or of an IncrementalRestore.
type Filled struct {
	Point   ident.Point
	Near    int64 // bytes that came from RestoreOptions.Near, or were in place already
	Fetched int64 // bytes that came from the provider

	Unreadable ident.Point // the newest point, if the provider could not read it and Point is an earlier one
	LeftOut    []string    // the volumes whose first sync was not complete at Point

	Lost []LostBlocks // by volume
}

// LostBlocks are the blocks of a restored volume of which no good copy was reachable. Reads of them
// fail.
type LostBlocks struct {
	Volume string
	Ranges ranges.Set
}

// ErrEmpty means that the cluster stores no point of the group, so there is nothing to restore.
var ErrEmpty = errors.New("the cluster holds no point of the group")

// ErrUnreadable means that the provider cannot read the group's newest point, and that the restore
// may not use an earlier one.
var ErrUnreadable = errors.New("the newest recovery point cannot be read")

// Restore takes the group over, which fences its current gateway, and copies the newest point into
// opt.Dir. On success the directory is a group whose last commit is that point, and a Shipper with
// Act Restored continues from there. When called again after a failure, Restore reuses the blocks
// in the directory whose hashes match. It continues past blocks that the provider cannot read, and
// lists them in the result.
func Restore(ctx context.Context, opt RestoreOptions) (Filled, error) {
	s := NewIncrementalRestore(opt)
	defer s.Close()
	s.skipDamage = true
	if !opt.HashesOnly {
		if err := opt.CheckSpaceForHead(ctx); err != nil {
			return Filled{}, err
		}
	}
	return s.Finish(ctx, ident.UUID{})
}

// headReader is implemented by a Provider that can describe a group without taking it over.
type headReader interface {
	Head(ctx context.Context, group ident.GroupID) (Head, error)
}

// startPoint is the point from which a group continues at this gateway.
type startPoint struct {
	head    ident.Point         // the newest point
	point   ident.Point         // head, or else the newest point that can be read
	volumes []chain.VolumeState // those that are complete at point
	partial []chain.VolumeState // those that are in their first sync
}

// startAt divides the volumes of a point. It returns chain.ErrPartial if none of them is complete.
func startAt(head ident.Point, at RetainedPoint) (startPoint, error) {
	s := startPoint{head: head, point: at.Point}
	for _, v := range at.Volumes {
		switch {
		case ident.IsIncoming(v.Name): // the volume is being moved here and still exists in its source group
		case v.Partial:
			s.partial = append(s.partial, v)
		default:
			s.volumes = append(s.volumes, v)
		}
	}

	if len(s.volumes) == 0 && len(s.partial) > 0 {
		return s, s.partialError()
	}
	return s, nil
}

func (s startPoint) partialError() error {
	return fmt.Errorf("%w: volume %s at %s", chain.ErrPartial, s.partial[0].Name, s.point)
}

// origin describes s as the source for filling a directory.
func (s startPoint) origin() intercept.Origin {
	origin := intercept.Origin{Point: s.point}
	for _, v := range s.volumes {
		origin.Volumes = append(origin.Volumes, intercept.OriginVolume{
			ID:        v.Volume,
			Name:      v.Name,
			Size:      v.Size,
			BlockSize: v.BlockSize,
			State:     v.State,
			Scheme:    v.Scheme,
		})
	}
	return origin
}

// noteLoss enters into f what the restore lacks of the newest point.
func (s startPoint) noteLoss(f *Filled) {
	if s.point != s.head {
		f.Unreadable = s.head
	}
	for _, v := range s.partial {
		f.LeftOut = append(f.LeftOut, v.Name)
	}
}

// chooseStart returns the point from which to continue a group whose newest point is h. It returns
// an error if that would lose data which the group's gateway still has, unless opt accepts the
// loss.
func (opt *RestoreOptions) chooseStart(h Head) (startPoint, error) {
	if h.Point.IsZero() {
		return startPoint{}, fmt.Errorf("%w: %s", ErrEmpty, opt.Group)
	}

	mayLose := opt.Force || opt.LossAccepted == h.Point
	at := RetainedPoint{h.Point, h.Volumes}
	switch {
	case h.Readable.Point.IsZero():
	case mayLose:
		at = h.Readable
	case h.Stall != "" && h.Gateway == opt.Gateway: // the former gateway is fenced already, so the restore waits for the point
		return startPoint{}, fmt.Errorf("%w, because %s", rpc.ErrStalled, h.Stall)
	default:
		return startPoint{}, fmt.Errorf("%w, because %s", ErrUnreadable, cmp.Or(h.Stall, "data at the provider is damaged"))
	}

	start, err := startAt(h.Point, at)
	if err == nil && len(start.partial) > 0 && !mayLose {
		return start, start.partialError()
	}
	return start, err
}

// takeForRestore takes the group over and returns the point from which it continues. If holder is
// not zero, it takes the group only from that gateway. It makes its checks before it fences that
// gateway, and again afterwards, because the provider may hide the volumes until then, and the
// gateway may have committed further points.
func takeForRestore(ctx context.Context, opt RestoreOptions, holder ident.UUID) (startPoint, error) {
	images := opt.Images
	if h := opt.readHead(ctx); len(h.Volumes) > 0 {
		start, err := opt.chooseStart(h)
		if err != nil {
			return start, err
		}
		if err := opt.matchImages(start.volumes); err != nil {
			return start, err
		}
		if start.point != start.head { // the provider would compare them with the volumes of the head
			images = nil
		}
	}

	session, err := opt.Provider.OpenSession(ctx, SessionRequest{
		Group:       opt.Group,
		GroupName:   opt.GroupName,
		Gateway:     opt.Gateway,
		GatewayName: opt.GatewayName,
		Cluster:     opt.Cluster,
		Takeover:    true,
		Replace:     true,
		Holder:      holder,
		Images:      images,
		NamesInUse:  opt.NamesInUse,
		Force:       opt.Force,
	})
	if err != nil {
		return startPoint{}, fmt.Errorf("taking the group: %w", err)
	}

	taken := Head{Point: session.Head, Volumes: session.Volumes, Gateway: opt.Gateway}
	if h := opt.readHead(ctx); h.Point == taken.Point {
		taken.Readable, taken.Stall = h.Readable, h.Stall
	}

	start, err := opt.chooseStart(taken)
	if err != nil {
		return start, err
	}
	return start, opt.matchImages(start.volumes)
}

// readHead returns the zero Head if the provider does not answer. Taking the group or reading its
// point then shows what is wrong.
func (opt *RestoreOptions) readHead(ctx context.Context) Head {
	if p, ok := opt.Provider.(headReader); ok {
		if h, err := p.Head(ctx, opt.Group); err == nil {
			return h
		}
	}
	return Head{}
}
