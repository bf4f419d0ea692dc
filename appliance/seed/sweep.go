package seed

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

const (
	lifetimeDays = 30
	lifetime     = lifetimeDays * 24 * time.Hour // from the last use
	idleTime     = 5 * time.Minute               // after which an image is closed, so that its disk can be unmounted
)

// Volume is a volume at the newest point of its group.
type Volume struct {
	ID      ident.VolumeID
	Name    string
	Partial bool // its first copy is incomplete
}

// Sweep removes the seeds that have served their purpose or expired, and saves the records of the
// others.
//
// Machines from one template match each other's seeds. A complete volume therefore ends only the
// seed that it has matched best, only if it has matched about half of that seed, and only once no
// incomplete volume prefers the same seed.
func (s *Set) Sweep(volumes []Volume) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	all, needed, ended := s.allLocked(), map[*seed]bool{}, map[*seed]string{}
	for _, v := range volumes {
		if v.Partial {
			needed[bestFor(all, v)] = true
		}
	}

	for _, v := range volumes {
		best := bestFor(all, v)
		if best == nil || needed[best] {
			continue
		}
		if best.Hits[v.ID.String()] > best.Blocks/2 {
			ended[best] = "the first copy of " + v.Name + " is complete"
		}
		for _, d := range all {
			d.unsaved = d.unsaved || d.Hits[v.ID.String()] > 0
			delete(d.Hits, v.ID.String())
		}
	}

	for _, d := range all {
		if s.opt.Now().Sub(d.LastUse) > lifetime {
			ended[d] = fmt.Sprintf("it was not used for %d days", lifetimeDays)
		}
		if why := ended[d]; why != "" {
			err = errors.Join(err, s.removeLocked(d))
			s.opt.Event("info", "seed.removed", fmt.Sprintf("seed %d is removed, because %s; its image is unchanged", d.id, why))
			continue
		}
		if d.image.closeIfIdle(idleTime); d.unsaved {
			saveErr := d.save()
			err = errors.Join(err, saveErr)
			d.unsaved = false
		}
	}

	return err
}

// bestFor returns the seed in which a volume had the most hits, or nil.
func bestFor(all []*seed, v Volume) (best *seed) {
	id, most := v.ID.String(), int64(0)
	for _, d := range all {
		if d.Hits[id] > most {
			best, most = d, d.Hits[id]
		}
	}
	return best
}
