package protectservice

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

// evictionQuiet is how long the free space must not rise before the eviction of a copy counts as
// finished.
const evictionQuiet = 3 * time.Second

// recordAutoCopy records whether the gateway may give up the copy of a machine. mode is that of a
// request, and "" changes nothing.
func recordAutoCopy(g *group.Group, mode string) error {
	auto := mode == api.LocalCopyAuto
	if mode == "" || auto == g.Record.Get().AutoCopy {
		return nil
	}
	return g.Record.Change(func(f *group.Record) { f.AutoCopy = auto })
}

// WatchSpace gives up local copies in the mode auto, the largest first, while their file system is
// close to its reserve. It returns when ctx ends.
func (s *Service) WatchSpace(ctx context.Context) {
	for backoff.Sleep(ctx, watchInterval) == nil {
		m := s.copyToGiveUp()
		if m == nil {
			continue
		}
		free := m.sys.Space().Free
		if err := m.giveUpCopy(); err != nil {
			m.log.Warn("the local copy of a machine could not be given up", "machine", m.name, "err", err)
		}
		for backoff.Sleep(ctx, evictionQuiet) == nil && m.sys.Space().Free > free {
			free = m.sys.Space().Free
		}
	}
}

// copyToGiveUp returns nil if there is enough space, or no copy may be given up.
func (s *Service) copyToGiveUp() (largest *machine) {
	var candidates []*machine
	var logged, most int64 // checkGrowth also counts the log of a machine
	for _, entry := range s.groups.All() {
		g, err := entry.Serving()
		if err != nil || g.Protector() == nil {
			continue
		}
		if logged = max(logged, g.Path.Pending().LogUsed); mayGiveUpCopy(g) {
			candidates = append(candidates, of(g))
		}
	}

	for _, m := range candidates {
		if space := m.sys.Space(); space.Available()-logged < space.Reserve()/2 {
			if n := m.dataBytes(); n > most {
				largest, most = m, n
			}
		}
	}

	return largest
}

// mayGiveUpCopy is false unless the provider is known to have the data, because the copy may
// otherwise be the only one besides the machine.
func mayGiveUpCopy(g *group.Group) bool {
	r := of(g).stored.Load()
	if !g.Record.Get().AutoCopy || r.Kind != api.SourceVM || r.Ended != "" || g.Path.LocalCopy() == intercept.HashesOnly || g.Proc.InPair() {
		return false
	}
	seen, _, err := g.Cluster.LatestOf(g.Path.ID())
	atProvider := err == nil && seen.GetHead() != nil && seen.GetStuck() == nil && seen.GetStalled() == nil &&
		len(seen.GetLost()) == 0 && g.RemainingHead() == nil
	return atProvider && g.CheckReplicating() == nil && !g.CutoverRunning()
}

func (m *machine) giveUpCopy() error {
	m.changing.Lock()
	defer m.changing.Unlock()

	space := m.sys.Space()
	err := m.checkActive()
	if err == nil {
		err = m.setLocalCopyLocked(api.ProtectionStart{LocalCopy: api.LocalCopyNone})
	}

	if err == nil {
		m.sys.Event("warning", "machine.copy_given_up", fmt.Sprintf("the local copy of machine %s was given up, because the file system of %s had only %s free; "+
			"the machine stays protected", m.name, space.Path, humanize.IBytes(uint64(space.Free))))
	}

	return err
}
