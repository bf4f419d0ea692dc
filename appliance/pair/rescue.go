package pair

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/mirror"
)

const (
	lossWait        = 5 * time.Minute // how long a damaged block waits for the partner, which is enough for a reboot
	repairEventsGap = time.Minute     // between two events about the same file
	lostMax         = 32              // entries of state.Lost, which must fit the state file
)

// rescue runs before a resync changes the secondary. It fetches or sets aside the data that only
// the secondary still has.
func (s *Supervisor) rescue(ctx context.Context, l *mirror.Link, g Gateway, full bool) error {
	if err := g.CheckLogs(ctx); err != nil {
		return err
	}

	missing, err := l.Rescue(s.saveFile)
	if err != nil {
		return err
	}

	clones, err := g.DamagedClones(ctx, full)
	if err != nil {
		return err
	}

	st := s.seen.Load().state
	lost, err := s.expandLost(st.Lost)
	if err != nil {
		return err
	}

	for _, dir := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(lost, missing, clones, g.FailedGroups())))) {
		kept, err := l.Keep(dir)
		if err != nil {
			return err
		}
		if kept != "" {
			s.opt.Event("warning", "pair.kept", fmt.Sprintf("this gateway has lost data in %s, so the copy of %s was kept as %s in its data directory; see %s",
				dir, st.Partner.Name, kept, api.RunbookOf(api.RuleNotPaired)))
		}
	}

	if len(st.Lost) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state.Lost = slices.DeleteFunc(slices.Clone(s.state.Lost), func(dir string) bool { return slices.Contains(st.Lost, dir) })
		s.mustSave()
		s.publish()
	}

	return nil
}

// expandLost returns the directories that the entries of state.Lost stand for.
func (s *Supervisor) expandLost(lost []string) ([]string, error) {
	i := slices.Index(lost, s.opt.Groups)
	if i < 0 {
		return lost, nil
	}

	groups, err := os.ReadDir(filepath.Join(s.opt.Data, s.opt.Groups))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	dirs := slices.Concat(lost[:i], lost[i+1:])
	for _, g := range groups {
		dirs = append(dirs, filepath.Join(s.opt.Groups, g.Name()))
	}

	return dirs, nil
}

// noteLost durably adds directories to state.Lost. Beyond lostMax, the directory of the groups
// stands for all of them. The caller holds the mutex.
func (s *Supervisor) noteLost(dirs ...string) {
	for _, dir := range dirs {
		if len(s.state.Lost) >= lostMax {
			dir = s.opt.Groups
		}
		if s.state.hasPartner() && !slices.Contains(s.state.Lost, dir) {
			s.state.Lost = append(slices.Clip(s.state.Lost), dir)
			s.mustSave()
			s.publish()
		}
	}
}

// postponeLoss implements mirror.Options.PostponeLoss.
func (s *Supervisor) postponeLoss(path string, canWait bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.state.hasPartner() {
		return false
	}

	dir := filepath.Dir(path)
	if s.lossDeadline.IsZero() {
		s.lossDeadline = time.Now().Add(lossWait)
		s.opt.Event("warning", "pair.awaited", fmt.Sprintf("a block in %s is damaged, and %s may have a good copy; start that gateway, because the block "+
			"is given up after at most %v", dir, s.state.Partner.Name, lossWait))
	}

	if canWait && time.Now().Before(s.lossDeadline) {
		return true
	}

	s.noteLost(dir)
	return false
}

// repairReporter returns a function for mirror.Options.Repaired.
func (s *Supervisor) repairReporter() func(path string) {
	var mu sync.Mutex
	reported := make(map[string]time.Time)
	return func(path string) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(reported[path]) > repairEventsGap {
			reported[path] = time.Now()
			s.opt.Event("warning", "pair.repaired", filepath.Join(s.opt.Data, path)+" was damaged, and was repaired from the other gateway; check this gateway's disk")
		}
	}
}
