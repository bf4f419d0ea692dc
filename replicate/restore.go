package replicate

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// RestoreOptions say which group is restored, where to and for whom.
type RestoreOptions struct {
	Group       ident.GroupID
	GroupName   string
	Provider    Provider
	Content     Content
	Gateway     ident.UUID // of the gateway's data folder
	GatewayName string
	Cluster     ident.ClusterID // zero: not known yet

	Dir       string                               // of the new group; must not contain one, but may contain what an earlier attempt has left
	Intercept intercept.Options                    // of the new group
	Report    func(step string, done, total int64) // step is one of the two below, in this order; bytes

	// Near, if given, has content that may be that of the point, and is near: a block of it is taken when it has the point's
	// leaf. It fills p from byte off of a volume; false: it can not.
	Near func(v ident.VolumeID, p []byte, off int64) bool

	// Changes, if given, tells what differs between points, so that a Filling compares no more than that.
	Changes Changes
}

// The steps of filling a folder, in words.
const (
	StepRereading = "reading what is there already"
	StepFilling   = "comparing and fetching"
)

// Filled is what a Restore did.
type Filled struct {
	Point   ident.Point
	Near    int64 // bytes that Near had
	Fetched int64 // bytes that came from the provider
}

// ErrEmpty says that the cluster stores no point of a group, so that nothing can be restored.
var ErrEmpty = errors.New("the cluster holds no point of the group")

// Restore takes the group from whichever gateway owns it, which is fenced by that, and fills a folder from the newest
// point. When it returns nil the folder is a group whose last commit is that point; a Shipper with Act Restored
// goes on from there. Called again after a failure it uses what it has left, by hash.
func Restore(ctx context.Context, opt RestoreOptions) (Filled, error) {
	s := NewFilling(opt)
	defer s.Close()
	return s.Finish(ctx, ident.UUID{})
}

// Continue takes the group like Restore, and makes a new folder in which the images at the paths given, by volume name,
// are the content of its volumes. A Shipper with Act Overwrite sends how they differ from the newest point, and goes on
// from there.
func Continue(ctx context.Context, opt RestoreOptions, images map[string]string) (ident.Point, error) {
	session, origin, err := takeForRestore(ctx, opt, ident.UUID{})
	if err != nil {
		return ident.Point{}, err
	}
	byID := make(map[ident.VolumeID]string)
	for _, v := range origin.Volumes {
		if images[v.Name] == "" {
			return ident.Point{}, fmt.Errorf("%w: no disk is given for volume %s", intercept.ErrImage, v.Name)
		}
		byID[v.ID] = images[v.Name]
	}
	if len(images) > len(byID) {
		return ident.Point{}, fmt.Errorf("%w: disks are given for %d volumes, the group has %d", intercept.ErrImage, len(images), len(byID))
	}
	return session.Head, intercept.RestoreOn(opt.Dir, opt.Intercept, origin, byID)
}

// heads is a Provider that tells of a group without taking it.
type heads interface {
	Head(ctx context.Context, group ident.GroupID) (Head, error)
}

// takeForRestore takes the group, from holder alone if that is not zero, and returns what its newest point contains. A group whose
// first sync is not complete it leaves to its gateway, which has the only copy and would take no more writes.
func takeForRestore(ctx context.Context, opt RestoreOptions, holder ident.UUID) (Session, intercept.Origin, error) {
	if p, ok := opt.Provider.(heads); ok {
		h, err := p.Head(ctx, opt.Group)
		if err == nil {
			_, err = originOf(opt.Group, h.Point, h.Volumes)
		}
		if errors.Is(err, chain.ErrPartial) {
			return Session{}, intercept.Origin{}, err
		}
	}
	session, err := opt.Provider.OpenSession(ctx, SessionRequest{
		Group: opt.Group, GroupName: opt.GroupName, Gateway: opt.Gateway, GatewayName: opt.GatewayName,
		Cluster: opt.Cluster, Takeover: true, Replace: true, Holder: holder,
	})
	if err != nil {
		return session, intercept.Origin{}, fmt.Errorf("taking the group: %w", err)
	}
	origin, err := originOf(opt.Group, session.Head, session.Volumes)
	return session, origin, err
}

// originOf describes what a folder is filled with.
func originOf(group ident.GroupID, head ident.Point, volumes []chain.VolumeState) (intercept.Origin, error) {
	origin := intercept.Origin{Point: head}
	if head.IsZero() {
		return origin, fmt.Errorf("%w: %s", ErrEmpty, group)
	}
	for _, v := range volumes {
		if ident.Arriving(v.Name) {
			continue // the group that it comes from has the volume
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
