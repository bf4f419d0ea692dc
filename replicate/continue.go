package replicate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Continued is the result of Continue.
type Continued struct {
	Filled

	// Unverified lists the volumes whose images were accepted with the content that they have.
	Unverified []string
	// NoHashes is why images whose content opt.Holds knows are among them, or nil.
	NoHashes error
}

// Held is the content of an image: its volume at a recovery point, at which the volume has its
// present size.
type Held struct {
	Point  ident.Point
	State  leaf.State
	Scheme leaf.Scheme // of State
}

// heldImages has the images whose content is known, by volume.
type heldImages map[ident.VolumeID]Held

// Continue takes the group over like Restore, but creates a directory whose volumes are backed by
// existing images. paths maps volume names to the images, which opt.Images must describe. It never
// writes to them.
//
// An image whose content opt.Holds knows gets the leaves of that content, so that damage in it
// cannot pass for a write. If all images hold the newest point, the group continues from that
// point. Otherwise it has no commit, and a Shipper with Act Overwrite first sends the differences
// between the images and the newest point.
func Continue(ctx context.Context, opt RestoreOptions, paths map[string]string) (Continued, error) {
	start, held, err := takeForImages(ctx, opt, paths)
	if err != nil {
		return Continued{}, err
	}

	done := Continued{Filled: Filled{Point: start.point}}
	start.noteLoss(&done.Filled)

	err = opt.adoptImages(ctx, start, paths, held)
	if len(held) > 0 && hashesUnavailable(err) { // the images may be the only copy
		done.NoHashes = err
		held = nil
		err = opt.adoptImages(ctx, start, paths, held)
	}

	for _, v := range start.volumes {
		if _, known := held[v.Volume]; !known {
			done.Unverified = append(done.Unverified, v.Name)
		}
	}

	return done, err
}

// hashesUnavailable reports whether err means that the leaves of a point are damaged or deleted, or
// that there is no space for them.
func hashesUnavailable(err error) bool {
	return errors.Is(err, rpc.ErrDamaged) || errors.Is(err, rpc.ErrUnknown) || errors.Is(err, intercept.ErrRestored) || vfs.IsNoSpace(err)
}

// takeForImages is takeForRestore with the checks of the images. It keeps the images locked
// meanwhile, so that another gateway that is given the same ones is refused before it takes the
// group, and so that no machine is running on one whose content counts as known.
func takeForImages(ctx context.Context, opt RestoreOptions, paths map[string]string) (startPoint, heldImages, error) {
	for _, path := range slices.Sorted(maps.Values(paths)) {
		image, err := vfs.OS{}.Claim(path)
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%.0w%w", intercept.ErrInUse, err) // err already has the text of ErrInUse
		}
		if err != nil {
			return startPoint{}, nil, err
		}
		defer image.Close()
	}

	start, err := takeForRestore(ctx, opt, ident.UUID{})
	if err != nil {
		return start, nil, err
	}

	if !opt.TrustImages { // the provider may hide the content until the group is taken
		if err := CheckSwapped(ctx, opt.Content, start.point, start.volumes, opt.Images, paths); err != nil {
			return start, nil, err
		}
	}

	held := heldImages{}
	if opt.Holds == nil {
		return start, held, nil
	}

	for _, v := range start.volumes {
		if content, known := opt.Holds(start.point, v); known {
			held[v.Volume] = content
		}
	}

	return start, held, nil
}

// adoptImages creates the group in opt.Dir.
func (opt *RestoreOptions) adoptImages(ctx context.Context, start startPoint, paths map[string]string, held heldImages) error {
	origin := start.origin()
	origin.Point = start.head // the numbers of the group's points continue after it

	diverged := start.point != start.head
	images := make(map[ident.VolumeID]intercept.Image)
	var done, total int64
	for i, v := range start.volumes {
		content, known := held[v.Volume]
		images[v.Volume] = intercept.Image{Path: paths[v.Name], Unwritten: known}
		if known {
			origin.Volumes[i].State = content.State
			origin.Volumes[i].Scheme = content.Scheme
			diverged = diverged || content.Point != start.head
			total += v.Size
		}
	}

	into, err := intercept.BeginRestoreOn(opt.Dir, opt.Intercept, origin, images)
	if err != nil {
		return err
	}
	defer into.Abort()

	for i, v := range start.volumes {
		content, known := held[v.Volume]
		if !known {
			continue
		}

		v.State = content.State
		v.Scheme = content.Scheme

		err := opt.Content.Source(content.Point, v, nil).Scan(ctx, withEmptyVolume(v.Size), func(b *blocksync.Batch) error {
			for from, to := range b.Runs() {
				if err := into.StoreLeaves(i, b.Blocks[from]*leaf.BlockSize, b.Want[from:to]); err != nil {
					return err
				}
			}
			if done += b.Bytes; opt.Report != nil {
				opt.Report(StepHashes, done, total)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("fetching the hashes of volume %s at %s: %w", v.Name, content.Point, err)
		}
	}

	if diverged {
		into.Diverge()
	}
	return into.Finish()
}

// withEmptyVolume returns the comparison that fetches all leaves of a volume, except for those of
// long holes.
func withEmptyVolume(size int64) blocksync.Comparison {
	return blocksync.Comparison{
		Fetch: true,
		Local: blocksync.Local{
			Size:     size,
			Leaves:   blockdiff.Stored(leaf.Scheme{}, func(leaf.Scheme, []leaf.Leaf, int64) error { return nil }),
			DataFrom: func(_, end int64) int64 { return end },
		},
	}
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
		out = append(out, &rpc.VolumeState{
			Volume:      image.Volume.UUID[:],
			Name:        image.Name,
			Size:        image.Size,
			MayBeLarger: image.MayBeLarger,
		})
	}
	return out
}
