package vfs

import (
	"os"
	"time"
)

// ModTimeFS is a file system that records modification times.
type ModTimeFS interface {
	// Modified returns when the content of a file last changed, by the machine's clock.
	Modified(name string) (time.Time, error)
}

var _ ModTimeFS = OS{}

// Modified implements ModTimeFS.
func (OS) Modified(name string) (time.Time, error) {
	info, err := os.Stat(name)
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}
