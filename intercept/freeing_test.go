package intercept

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
)

// slowToFree is the OS file system, except that freeing a base or a shadow blocks until freed is
// closed. As in Linux, the later of removing the name and closing the file does the freeing.
type slowToFree struct {
	vfs.OS
	freed   chan struct{}
	waiting atomic.Int32
	holds   sync.Map // by name: an *atomic.Int32 that counts the name and the open file
}

func (s *slowToFree) Create(name string) (vfs.File, error) {
	f, err := s.OS.Create(name)
	if err != nil || !strings.HasSuffix(name, rawSuffix) {
		return f, err
	}
	holds := new(atomic.Int32)
	holds.Store(2)
	s.holds.Store(name, holds)
	return &slowFile{File: f, release: func() { s.release(holds) }}, nil
}

func (s *slowToFree) Remove(name string) error {
	if holds, ok := s.holds.LoadAndDelete(name); ok {
		s.release(holds.(*atomic.Int32))
	}
	return s.OS.Remove(name)
}

func (s *slowToFree) release(holds *atomic.Int32) {
	if holds.Add(-1) == 0 {
		s.waiting.Add(1)
		<-s.freed
	}
}

type slowFile struct {
	vfs.File
	release func()
}

func (f *slowFile) Close() error {
	f.release()
	return f.File.Close()
}

// Epochs are committed and destaged while the file system frees a shadow and a deleted volume.
func TestNothingWaitsForFreeing(t *testing.T) {
	disk := &slowToFree{freed: make(chan struct{})}
	free := sync.OnceFunc(func() { close(disk.freed) })
	defer time.AfterFunc(time.Minute, func() {
		t.Error("the group waits until a file is freed")
		free()
	}).Stop()

	opt := testOptions()
	opt.FS = disk
	g, _ := create(t, opt)
	v := mustCreateVolume(t, g, "v", mib)
	mustCreateVolume(t, g, "w", mib)

	step := func(content byte, overflow bool) {
		g.SetReplication(!overflow)
		mustWrite(t, v, 0, fill(content, 5000))
		end := seal(t, g, "")
		if overflow {
			awaitDestaged(t, g, end)
		}
		commit(t, g, next(t, g))
		awaitDestaged(t, g, end)
	}

	step(1, false)
	step(2, true)
	if err := g.DeleteVolume("w"); err != nil {
		t.Fatal(err)
	}

	for content := byte(3); disk.waiting.Load() < 2 && !t.Failed(); content++ {
		step(content, false)
	}

	step(0xff, false)
	free()
	closeGroup(t, g)
}

// A disk that is low on space is not reported full while space is being freed.
func TestRoomWaitsForFreeing(t *testing.T) {
	disk := &shortUntilFreed{asked: make(chan struct{}, 2)}
	dir := &groupDir{fs: disk, reserveBytes: mib}
	dir.free(&base{file: &slowFile{
		File: nothingToClose{},
		release: func() {
			<-disk.asked
			disk.free.Store(mib)
		},
	}})

	if err := dir.checkSpace(); err != nil {
		t.Error(err)
	}
}

type shortUntilFreed struct {
	vfs.FS
	free  atomic.Int64
	asked chan struct{}
}

func (s *shortUntilFreed) Free(string) (int64, bool) {
	defer func() { s.asked <- struct{}{} }()
	return s.free.Load(), true
}

type nothingToClose struct{ vfs.File }

func (nothingToClose) Close() error { return nil }
