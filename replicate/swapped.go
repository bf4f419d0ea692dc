package replicate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// A sample of a volume consists of sampleRuns evenly spaced runs of sampleBlocks blocks. The first
// run has the partition table and the superblocks, and the last one the backup of a GPT.
const (
	sampleRuns   = 16
	sampleBlocks = 512
)

// CheckSwapped returns intercept.ErrImage if the content of the images shows that they are given
// for the wrong volumes. It covers the images that chain.MatchImages cannot tell apart: those of
// one size without a record of their volume, such as block devices. paths maps volume names to the
// images, and volumes describes the point head. It reads at most 32 MiB of each image.
//
// An image counts as swapped if it resembles another volume more than its own, and that volume's
// image does not resemble that volume most. A disk that was rewritten, or copied from another one,
// therefore passes.
func CheckSwapped(ctx context.Context, content Content, head ident.Point, volumes []chain.VolumeState, images []chain.Image, paths map[string]string) error {
	bySize := map[int64][]chain.VolumeState{}
	for _, v := range volumes {
		if slices.ContainsFunc(images, func(image chain.Image) bool { return image.Name == v.Name && image.Volume.IsZero() }) {
			bySize[v.Size] = append(bySize[v.Size], v)
		}
	}

	for _, alike := range bySize {
		if len(alike) < 2 {
			continue
		}

		closest, err := closestVolumes(ctx, content, head, alike, paths)
		if err != nil {
			return err
		}

		for i, j := range closest {
			if j >= 0 && j != i && closest[j] != j {
				return fmt.Errorf("%w: the disks seem to be swapped: %s is given for volume %s, but its content resembles volume %s. "+
					"Check the paths; if they are right, add --trust-disks", intercept.ErrImage, paths[alike[i].Name], alike[i].Name, alike[j].Name)
			}
		}
	}

	return nil
}

// closestVolumes returns for the image of each volume the index of the volume with which it shares
// the most sampled blocks, or -1 if it shares none. Blocks of zeroes do not count. In a tie, the
// image's own volume wins. All volumes must have the same size.
func closestVolumes(ctx context.Context, content Content, head ident.Point, volumes []chain.VolumeState, paths map[string]string) ([]int, error) {
	shared := make([][]int, len(volumes)) // by image and volume
	for i := range shared {
		shared[i] = make([]int, len(volumes))
	}

	blocks, scheme := volumes[0].Size/leaf.BlockSize, volumes[0].Scheme
	count, runs := min(blocks, sampleBlocks), min((blocks+sampleBlocks-1)/sampleBlocks, sampleRuns)
	for run := range runs {
		first := (blocks - count) * run / max(runs-1, 1)
		stored := make([][]leaf.Leaf, len(volumes))
		for j, v := range volumes {
			var err error
			if stored[j], err = content.Leaves(ctx, head, v.Volume, scheme, uint64(first), int(count)); err != nil && !errors.Is(err, rpc.ErrDamaged) {
				return nil, fmt.Errorf("comparing the disk of volume %s with its newest point: %w", v.Name, err)
			}
		}

		for i, v := range volumes {
			found, err := imageLeaves(scheme, paths[v.Name], first, count)
			if err != nil {
				return nil, fmt.Errorf("%w: disk of volume %s: %w", intercept.ErrImage, v.Name, err)
			}
			for j, leaves := range stored {
				for k, l := range leaves[:min(len(leaves), len(found))] {
					if l == found[k] && l != 0 {
						shared[i][j]++
					}
				}
			}
		}
	}

	closest := make([]int, len(volumes))
	for i, row := range shared {
		switch most := slices.Max(row); most {
		case 0:
			closest[i] = -1
		case row[i]:
			closest[i] = i
		default:
			closest[i] = slices.Index(row, most)
		}
	}

	return closest, nil
}

// imageLeaves hashes count blocks of a file or device, from block first on.
func imageLeaves(scheme leaf.Scheme, path string, first, count int64) ([]leaf.Leaf, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	b := make([]byte, count*leaf.BlockSize)
	if _, err := f.ReadAt(b, first*leaf.BlockSize); err != nil {
		return nil, err
	}
	return scheme.Append(nil, first, b), nil
}
