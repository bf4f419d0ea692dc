package wal

import (
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	warmDivisor = 8         // free files may keep 1/warmDivisor of the machine's memory
	warmMin     = 256 << 20 // bytes
)

// warmBytes returns how many bytes of a log's free files stay in the page cache.
//
// A write to cached pages is only a copy. New pages must first be allocated and mapped, and in a
// virtual machine they may have to be fetched back from the hypervisor. That accounts for half of
// the CPU time of a large write. The most recently used file is reused first, so a log caches no
// more than its bursts have needed. The cached pages are clean, so the kernel can reclaim them when
// it needs the memory.
func warmBytes() int64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return warmMin // cannot happen with a valid pointer; a smaller cache is harmless
	}
	return max(warmMin, int64(info.Totalram)*int64(info.Unit)/warmDivisor)
}

// evictFree drops free files from the page cache, except those that will be reused next. It is
// called by maintain, the only goroutine that reuses or closes free files.
func (p *segmentPool) evictFree() {
	for _, f := range p.takeEvictable() {
		f.Drop(0, 0)
	}
}

// takeEvictable returns the free files that should be dropped from the page cache, and marks them
// as dropped.
func (p *segmentPool) takeEvictable() []vfs.File {
	p.mu.Lock()
	defer p.mu.Unlock()
	warm := max(1, int(p.warm/p.opt.SegmentBytes)-len(p.ready))
	var files []vfs.File
	for i := range max(0, len(p.free)-warm) { // the files at the end of the list are reused first
		if f := &p.free[i]; !f.cold {
			f.cold = true
			files = append(files, f.file)
		}
	}
	return files
}
