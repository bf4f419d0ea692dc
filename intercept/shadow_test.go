package intercept

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// An epoch is taken repeatedly while the log overflows, as by a gateway that restarts during each
// send. It needs no more shadows than the checkpoint can hold, and all its data arrives.
func TestTakenAgainInOverflow(t *testing.T) {
	g, m := memGroup(t)
	v := mustCreateVolume(t, g, "v", 64<<10)

	f := &follower{t: t, content: map[string][]byte{}}
	ship := func() ident.Seq {
		e := next(t, g)
		f.take(e)
		commit(t, g, e)
		return e.End()
	}

	write := func(id int) {
		mustWrite(t, v, int64(id)*1000, fill(byte(id), 5000))
		awaitDestaged(t, g, seal(t, g, ""))
	}

	mustWrite(t, v, 0, fill(1, 60_000))
	seal(t, g, "")
	ship()
	g.SetReplication(false)

	for i := range 2 * checkpoint.ShadowsMax {
		write(2 * i)
		e := next(t, g)
		write(2*i + 1)
		g.Requeue(e)
	}

	last := seal(t, g, "")
	closeGroup(t, g)
	g, err := Open(scenarioDir, scenarioOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	for ship() != last {
		t.Log("more is left")
	}

	same(t, "what the follower has", f.content["v"], contentOf(t, volume(t, g, "v")))
	closeGroup(t, g)
}

// watched is the OS file system with a callback before a shadow's content is synced.
type watched struct {
	vfs.OS
	before func()
}

func (w watched) Create(name string) (vfs.File, error) {
	f, err := w.OS.Create(name)
	if err == nil && strings.HasPrefix(filepath.Base(name), shadowPrefix) && strings.HasSuffix(name, rawSuffix) {
		return &watchedFile{File: f, before: w.before}, nil
	}
	return f, err
}

type watchedFile struct {
	vfs.File
	before func()
	made   bool
}

func (f *watchedFile) Datasync() error {
	if f.made {
		f.before()
	}
	f.made = true // by the first sync, while there is no content
	return f.File.Datasync()
}

// The group keeps working if a commit makes a shadow obsolete while the destager is writing it.
func TestCommitWhileSaving(t *testing.T) {
	var once sync.Once
	saving, committed := make(chan struct{}), make(chan struct{})
	opt := testOptions()
	opt.FS = watched{before: func() {
		once.Do(func() {
			close(saving)
			<-committed
		})
	}}

	g, dir := create(t, opt)
	v := mustCreateVolume(t, g, "v", mib)
	mustWrite(t, v, 0, fill(1, 5000))
	first := seal(t, g, "")
	commit(t, g, next(t, g))
	awaitDestaged(t, g, first)
	mustWrite(t, v, 0, fill(2, 5000))
	second := seal(t, g, "")
	e := next(t, g)
	g.SetReplication(false)
	<-saving
	commit(t, g, e)
	close(committed)
	awaitDestaged(t, g, second)
	mustWrite(t, v, 0, fill(3, 5000))
	closeGroup(t, g)

	if left, err := filepath.Glob(filepath.Join(dir, shadowPrefix+"*")); err != nil || len(left) > 0 {
		t.Errorf("%v stay (%v)", left, err)
	}
}
