package intercept

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

const (
	arrivalsName     = "arrivals"
	arrivalsBytesMax = 64 << 10
)

// arrival is when the write with a sequence came.
type arrival struct {
	Seq ident.Seq `json:"seq"`
	At  time.Time `json:"at"`
}

// arrivals keeps when writes came that are not committed, where the log can not tell: they were destaged, or not sealed when
// the process ended. One is kept for each place at which an epoch can begin. Only the lag rests on them, so a group works without
// its file. One goroutine at a time adds; anybody reads.
type arrivals struct {
	fs   vfs.FS
	name string
	list atomic.Pointer[[]arrival] // by sequence
}

func newArrivals(fsys vfs.FS, dir string) *arrivals {
	a := &arrivals{fs: fsys, name: filepath.Join(dir, arrivalsName)}
	a.list.Store(new([]arrival))
	return a
}

func bySeq(a arrival, seq ident.Seq) int { return cmp.Compare(a.Seq, seq) }

// upTo returns the last arrival that is not behind seq: the write seq came then or later. Zero: there is none.
func (a *arrivals) upTo(seq ident.Seq) arrival {
	list := *a.list.Load()
	if i, _ := slices.BinarySearchFunc(list, seq+1, bySeq); i > 0 {
		return list[i-1]
	}
	return arrival{}
}

// add notes an arrival, and forgets those that the commit up to settled has made needless. After an error it is known until the
// process ends.
func (a *arrivals) add(x arrival, settled ident.Seq) error {
	needed := a.upTo(settled + 1).Seq
	list := slices.DeleteFunc(slices.Clone(*a.list.Load()), func(o arrival) bool { return o.Seq < needed || o.Seq == x.Seq })
	i, _ := slices.BinarySearchFunc(list, x.Seq, bySeq)
	list = slices.Insert(list, i, x)
	a.list.Store(&list)
	b, err := json.Marshal(list)
	if err != nil {
		return err
	}
	f, err := durable.Put(a.fs, a.name, a.name+newSuffix, func(f vfs.File) error {
		_, err := f.WriteAt(b, 0)
		return err
	})
	if err != nil {
		return err
	}
	return f.Close()
}

// load reads the file, if there is one.
func (a *arrivals) load() error {
	f, err := a.fs.Open(a.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	b := make([]byte, min(size, arrivalsBytesMax))
	if err := readFull(f, b, 0); err != nil {
		return err
	}
	var list []arrival
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}
	slices.SortFunc(list, func(x, y arrival) int { return bySeq(x, y.Seq) })
	a.list.Store(&list)
	return nil
}

// noteArrival keeps when the write seq came.
func noteArrival(g *Group, seq ident.Seq, at time.Time) {
	if err := g.arrivals.add(arrival{seq, at}, g.settledEnd()); err != nil {
		g.opt.Logger.Warn("the age of writes that wait is not saved: after a restart the lag may be wrong", "group", g.id, "reason", err)
	}
}

// date gives the layers that were read from the log the time of their first write. Records have no time, so it is that of the
// seal, or for the open layer that of the last write to the log, written; both are late by one epoch at most.
func (r *replay) date(written time.Time) {
	g := r.group
	if err := g.arrivals.load(); err != nil {
		g.opt.Logger.Warn("the age of writes that wait is not known: the lag may be too short", "group", g.id, "reason", err)
	}
	for _, l := range r.layers {
		switch known := g.arrivals.upTo(l.first); {
		case l.end == 0 && r.since.Records == 0:
		case known.Seq == l.first:
			l.began = known.At
		case l.end == 0:
			l.began = written
			noteArrival(g, l.first, written)
		}
	}
	if next, bottom := g.settledEnd()+1, r.layers[0]; bottom.first > next && g.arrivals.upTo(next).At.IsZero() {
		noteArrival(g, next, cmp.Or(bottom.began, written)) // the best that is known without the file
	}
}

// logWritten is when the log in dir was last written to; now, where the file system does not tell.
func logWritten(fsys vfs.FS, dir string) time.Time {
	var last time.Time
	if dated, ok := fsys.(vfs.Dated); ok {
		names, _ := fsys.List(dir) // reading the log tells of a folder that can not be listed
		for _, name := range names {
			if filepath.Ext(name) != ".seg" {
				continue
			}
			if at, err := dated.Modified(filepath.Join(dir, name)); err == nil && at.After(last) {
				last = at
			}
		}
	}
	return cmp.Or(last, time.Now())
}

// onClock turns a time of the machine's clock into one of the clock that shows now. Zero stays zero.
func onClock(t, now time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return now.Add(-max(time.Since(t), 0))
}
