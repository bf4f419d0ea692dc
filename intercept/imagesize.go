package intercept

import (
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/vfs"
)

// ImageSize returns the size in bytes of an image or block device that could be adopted as a
// volume. It changes nothing. It returns ErrImage and ErrInUse as CreateVolume does.
func ImageSize(path string) (int64, error) {
	info := &checkpoint.Volume{BlockSize: diskimage.Sector}
	f, err := (&groupDir{fs: vfs.OS{}}).claimImage(info, path)
	if err != nil {
		return 0, err
	}
	f.Close()
	return info.Size, nil
}
