package appliance

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/appliance/pair/pairservice"
)

// checkGroupsOpened lets the supervisor of a pair end a start in which groups have failed.
func (s *System) checkGroupsOpened(l restartState) error {
	if l.supervisor == nil {
		return nil
	}
	var failures []error
	for _, entry := range s.groups.All() {
		if err := entry.Current().Err; err != nil {
			failures = append(failures, fmt.Errorf("group %s: %w", entry.Name, err))
		}
	}
	return l.supervisor.GroupsOpened(failures, len(s.groups.Volumes()) > 0)
}

// FailedGroups implements pair.Gateway.
func (s pairedGateway) FailedGroups() (dirs []string) {
	for _, entry := range s.groups.All() {
		if entry.Current().Err != nil {
			dirs = append(dirs, filepath.Join(pairservice.GroupsDir, entry.Name))
		}
	}
	return dirs
}

// DamagedClones implements pair.Gateway.
func (s pairedGateway) DamagedClones(ctx context.Context, scrub bool) ([]string, error) {
	return s.clones.DamagedFiles(ctx, scrub)
}

// CheckCertificate implements pair.Gateway.
func (s pairedGateway) CheckCertificate() error { return pairservice.CheckCertificate(s.proc.Config) }

// CheckLogs implements pair.Gateway.
func (s pairedGateway) CheckLogs(ctx context.Context) error {
	for _, g := range s.groups.Serving() {
		if err := g.WhileOpen(ctx, g.Path.CheckLog); err != nil {
			return err
		}
	}
	return nil
}

// CheckRange implements pair.Gateway.
func (s pairedGateway) CheckRange(ctx context.Context, path string, off, n int64) error {
	dir := filepath.Dir(path)
	for _, g := range s.groups.Serving() {
		if dir == filepath.Join(pairservice.GroupsDir, g.Name) {
			return g.WhileOpen(ctx, func(context.Context) error {
				g.Path.CheckFile(filepath.Base(path), off, n)
				return nil
			})
		}
	}
	return nil
}
