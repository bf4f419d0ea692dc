package wal

import (
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	warmDivisor = 8         // one part of so many of the machine's memory
	warmLeast   = 256 << 20 // bytes
)

// warmBytes is how much of the free files of a log stays in the page cache. A write to pages that the cache still has is
// a copy; new ones must first be found and mapped, and in a virtual machine whose hypervisor took its free memory back, be fetched from
// there: half of the processor time of a large write. The file that was used last is used next, so that a log keeps no
// more than its bursts have needed, and what stays is clean: the kernel takes it when something else needs the memory.
func warmBytes() int64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return warmLeast // it can not fail with a valid pointer; less warmth is no harm
	}
	return max(warmLeast, int64(info.Totalram)*int64(info.Unit)/warmDivisor)
}

// cool drops the cached pages of free files, but of those that are used next. It is called by upkeep, which alone
// takes files from the free ones and closes them.
func (p *supply) cool() {
	for _, f := range p.cold() {
		f.Drop(0, 0)
	}
}

// cold returns the free files that are to be dropped from the page cache, and notes that they are.
func (p *supply) cold() []vfs.File {
	p.mu.Lock()
	defer p.mu.Unlock()
	warm := max(1, int(p.warm/p.opt.SegmentBytes)-len(p.ready))
	var files []vfs.File
	for i := range max(0, len(p.free)-warm) { // the last one is used first
		if f := &p.free[i]; !f.cold {
			f.cold = true
			files = append(files, f.file)
		}
	}
	return files
}
