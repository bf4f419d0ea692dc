package disk

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// A file counts as unwritten only if nothing can have changed it since the node detached it at the
// point.
func TestUnwritten(t *testing.T) {
	write := func(path string) error {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt([]byte("a machine has run"), 0)
		return errors.Join(err, f.Close())
	}

	writeAndResetTime := func(path string) error {
		before, err := os.Stat(path)
		if err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond) // the file system's clock advances in ticks
		return errors.Join(write(path), os.Chtimes(path, before.ModTime(), before.ModTime()))
	}

	for name, c := range map[string]struct {
		attached   bool
		before     func(path string) error // the detachment
		after      func(path string) error
		otherPoint bool
		want       bool
	}{
		"detached":                {want: true},
		"still attached":          {attached: true},
		"at another point":        {otherPoint: true},
		"written while attached":  {before: write},
		"written":                 {after: write},
		"written, with old times": {after: writeAndResetTime},
		"without its sidecar":     {after: func(path string) error { return os.Remove(path + ".weir") }},
	} {
		r := newRealDisk(t, Refuse)
		m := r.h.add(r.h.filled(16))
		r.shows(m)

		point, v := m.point, chain.VolumeState{Volume: r.spec.Volume, Size: r.side.From.Size, State: r.side.From.State}
		if c.otherPoint {
			point, v.State = ident.Point{Group: point.Group, End: point.End + 1}, v.State.Replace(v.Volume, 0, 0, 1)
		}

		var errs []error
		if c.before != nil {
			errs = append(errs, c.before(r.spec.Place))
		}
		if !c.attached {
			errs = append(errs, r.Detach())
		}
		if c.after != nil {
			errs = append(errs, c.after(r.spec.Place))
		}
		if err := errors.Join(errs...); err != nil {
			t.Fatal(name, err)
		}
		if got := Unwritten(r.spec.Place, point, v); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
