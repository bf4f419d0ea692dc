package replicate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// RestoreOptions specify the group to restore, the destination and the gateway that takes the group over.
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
	Report    func(step string, done, total int64) // reports progress in bytes, for StepRereading and then StepFilling

	// Near is an optional local source that may have the point's content. It fills p from byte off of a volume, or
	// returns false if it cannot. A block from Near is used only if its hash matches the point's leaf.
	Near func(v ident.VolumeID, p []byte, off int64) bool

	// InPlace is optional. With it, Keep must durably store each point that IncrementalRestore.Advance has completed.
	InPlace intercept.InPlace
	Keep    func(intercept.Origin) error

	// Force takes the group without waiting for its gateway to send its last writes.
	Force bool

	// HashesOnly restores no content, and makes the group keep intercept.HashesOnly. It must then be protected as the copy of a VM.
	HashesOnly bool

	// Similar is optional, and is used only with HashesOnly.
	Similar Similar

	// Images describes the disks of Continue. The provider refuses the takeover if they do not fit the group's volumes.
	Images []chain.Image

	// TrustImages makes Continue skip CheckSwapped.
	TrustImages bool

	// NamesInUse lists the volumes of the gateway's other groups. The provider refuses the takeover if the group has one of the names.
	NamesInUse []string

	// CheckSpace is optional. It returns an error if n more bytes may not be written to Dir.
	CheckSpace func(n int64) error
}

// The steps that RestoreOptions.Report is called with, as text for display.
const (
	StepRereading = "reading what is there already"
	StepFilling   = "comparing and fetching"
)

// Filled is the result of a Restore or an IncrementalRestore.
type Filled struct {
	Point   ident.Point
	Near    int64 // bytes that came from RestoreOptions.Near, or were in place already
	Fetched int64 // bytes that came from the provider

	Unreadable ident.Point // the newest point, if the provider could not read it and Point is an earlier one

	Lost []LostBlocks // by volume
}

// LostBlocks are the blocks of a restored volume of which no good copy was reachable. Reads of them fail.
type LostBlocks struct {
	Volume string
	Ranges ranges.Set
}

// ErrEmpty means that the cluster stores no point of the group, so there is nothing to restore.
var ErrEmpty = errors.New("the cluster holds no point of the group")

// Restore takes the group over, which fences its current gateway, and copies the newest point into opt.Dir. On success
// the directory is a group whose last commit is that point, and a Shipper with Act Restored continues from there. When
// called again after a failure, Restore reuses the blocks in the directory whose hashes match.
// It continues past blocks that the provider cannot read, and lists them in the result.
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

// Continue takes the group over like Restore, but creates a directory whose volumes are backed by existing images. paths maps
// volume names to the images, which opt.Images must describe. A Shipper with Act Overwrite then sends the differences between the
// images and the newest point, and continues from there.
func Continue(ctx context.Context, opt RestoreOptions, paths map[string]string) (ident.Point, error) {
	session, origin, err := takeForImages(ctx, opt, paths)
	if err != nil {
		return ident.Point{}, err
	}
	byID := make(map[ident.VolumeID]string)
	for _, v := range origin.Volumes {
		byID[v.ID] = paths[v.Name]
	}
	return session.Head, intercept.RestoreOn(opt.Dir, opt.Intercept, origin, byID)
}

// takeForImages is takeForRestore with the checks of the images. It keeps the images locked meanwhile, so that another gateway that is
// given the same ones is refused before it takes the group.
func takeForImages(ctx context.Context, opt RestoreOptions, paths map[string]string) (Session, intercept.Origin, error) {
	for _, path := range slices.Sorted(maps.Values(paths)) {
		image, err := vfs.OS{}.Claim(path)
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%w: %w", intercept.ErrInUse, err)
		}
		if err != nil {
			return Session{}, intercept.Origin{}, err
		}
		defer image.Close()
	}
	session, origin, err := takeForRestore(ctx, opt, ident.UUID{})
	if err == nil {
		err = opt.matchImages(session.Volumes) // an older node has not checked them
	}
	if err == nil && !opt.TrustImages { // the provider may hide the content until the group is taken
		newest := RetainedPoint{session.Head, session.Volumes}
		if h, unreadable := opt.describeUnreadable(ctx, session.Head); unreadable {
			newest = h.Readable
		}
		err = CheckSwapped(ctx, opt.Content, newest.Point, newest.Volumes, opt.Images, paths)
	}
	return session, origin, err
}

// matchImages returns intercept.ErrImage if opt has images that do not fit the volumes.
func (opt *RestoreOptions) matchImages(volumes []chain.VolumeState) error {
	if len(opt.Images) == 0 {
		return nil
	}
	if err := chain.MatchImages(volumes, opt.Images); err != nil {
		return fmt.Errorf("%w: %w", intercept.ErrImage, err)
	}
	return nil
}

// fromImages converts images for a session request.
func fromImages(images []chain.Image) (out []*rpc.VolumeState) {
	for _, image := range images {
		out = append(out, &rpc.VolumeState{Volume: image.Volume.UUID[:], Name: image.Name, Size: image.Size, MayBeLarger: image.MayBeLarger})
	}
	return out
}

// headReader is implemented by a Provider that can describe a group without taking it over.
type headReader interface {
	Head(ctx context.Context, group ident.GroupID) (Head, error)
}

// takeForRestore takes the group over and describes its newest point. If holder is not zero, it takes the group only from
// that gateway. It refuses a group whose first sync is incomplete, because that would fence the gateway that has the only
// full copy.
func takeForRestore(ctx context.Context, opt RestoreOptions, holder ident.UUID) (Session, intercept.Origin, error) {
	if p, ok := opt.Provider.(headReader); ok {
		h, err := p.Head(ctx, opt.Group)
		if err == nil {
			_, err = originOf(opt.Group, h.Point, h.Volumes)
		}
		if err == nil && len(h.Volumes) > 0 { // the provider may hide the volumes until the group is taken
			err = opt.matchImages(h.Volumes)
		}
		if errors.Is(err, chain.ErrPartial) || errors.Is(err, intercept.ErrImage) {
			return Session{}, intercept.Origin{}, err
		}
	}
	session, err := opt.Provider.OpenSession(ctx, SessionRequest{
		Group: opt.Group, GroupName: opt.GroupName, Gateway: opt.Gateway, GatewayName: opt.GatewayName,
		Cluster: opt.Cluster, Takeover: true, Replace: true, Holder: holder, Images: opt.Images, NamesInUse: opt.NamesInUse,
		Force: opt.Force,
	})
	if err != nil {
		return session, intercept.Origin{}, fmt.Errorf("taking the group: %w", err)
	}
	origin, err := originOf(opt.Group, session.Head, session.Volumes)
	return session, origin, err
}

// originOf describes the point head as the source for filling a directory.
func originOf(group ident.GroupID, head ident.Point, volumes []chain.VolumeState) (intercept.Origin, error) {
	origin := intercept.Origin{Point: head}
	if head.IsZero() {
		return origin, fmt.Errorf("%w: %s", ErrEmpty, group)
	}
	for _, v := range volumes {
		if ident.IsIncoming(v.Name) {
			continue // the volume is being moved here and still exists in its source group
		}
		if v.Partial {
			return origin, fmt.Errorf("%w: volume %s at %s", chain.ErrPartial, v.Name, head)
		}
		origin.Volumes = append(origin.Volumes, intercept.OriginVolume{
			ID: v.Volume, Name: v.Name, Size: v.Size, BlockSize: v.BlockSize, State: v.State,
		})
	}
	return origin, nil
}
