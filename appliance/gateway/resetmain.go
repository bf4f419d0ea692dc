package gateway

import (
	"fmt"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration"
)

// Every gateway has a group main. Deleting it therefore replaces it by a new, empty group.

// eraseMainLocked removes the files of group main, whose deletion is recorded, and resets its
// record. The entry stays in the opening state.
func (gw *Gateway) eraseMainLocked(entry *group.Entry) error {
	text, err := gw.eraseDirs(entry)
	if err == nil {
		err = migration.Forget(entry.Home)
	}
	if err == nil {
		err = entry.Home.RemoveEmptyBranches()
	}
	if err == nil {
		err = entry.Record.Change(func(f *group.Record) { *f = group.Record{Cluster: f.Cluster, Branches: f.Branches} })
	}

	if err != nil {
		entry.SetFailed(fmt.Errorf("its deletion is not finished: %w", err))
		return err
	}

	entry.Home.Event("info", "group.deleted", text+"; a new, empty group takes its name")
	return nil
}

func (gw *Gateway) resetMain(entry *group.Entry) error {
	endChange := gw.groups.BeginChange()
	err := gw.eraseMainLocked(entry)
	endChange()
	if err != nil {
		return err
	}
	return gw.open(gw.life, entry)
}

// heldElsewhere reports whether a group is read-only because another gateway has it. Only then is
// its name free in the cluster.
func (gw *Gateway) heldElsewhere(entry *group.Entry) bool {
	st := entry.Current()
	seen, _, _ := gw.cluster.LatestOf(st.ID)
	return st.Group != nil && st.Group.Diverged.Get() != nil && seen.GetGatewayName() != gw.proc.CertName
}
