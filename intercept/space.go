package intercept

import (
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
)

// spaceStatus records whether destaging is blocked by a full disk.
type spaceStatus struct {
	sync.Mutex
	base error // the error of the last destage attempt if the disk was full; otherwise nil
}

// note records the result of a destage attempt, and reports whether the disk changed between full and not full.
func (s *spaceStatus) note(err error) (news bool) {
	s.Lock()
	defer s.Unlock()
	if !vfs.IsNoSpace(err) {
		err = nil
	}
	news = (err == nil) != (s.base == nil)
	s.base = err
	return news
}

// noSpace returns the error text if the disk is full, and the time since which writes have been waiting for log space.
func (d *destager) noSpace() (what string, fullSince time.Time) {
	full, reason := d.log.Full()
	d.space.Lock()
	defer d.space.Unlock()
	switch {
	case d.space.base != nil:
		what = d.space.base.Error()
	case reason != nil:
		what = reason.Error()
	}
	return what, full
}
