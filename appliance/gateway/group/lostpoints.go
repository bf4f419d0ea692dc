package group

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// leaveLostCluster lets the group continue at the cluster of the gateway's certificate, if an
// operator has declared its own cluster lost. A read-only group waits for a decision, because its
// machine may have newer data elsewhere.
func (g *Group) leaveLostCluster() error {
	lost, err := certs.LostClusters(daemon.CertsDir(g.Proc.Config))
	if err != nil {
		g.Proc.Log.Warn("the list of lost clusters cannot be read", "err", err) // a group of such a cluster asks for a decision
	}
	if f := g.Record.Get(); !slices.Contains(lost, f.Cluster) || f.ReadOnly != nil && f.Act == ActNone {
		return nil
	}

	return g.Record.Change(func(f *Record) {
		f.Cluster = ident.ClusterID{}

		// The standby disks of a group that has moved here have become its volumes, so it
		// needs new ones.
		f.Standby.HadDisk = f.Standby.HadDisk || f.Arrival.Inherited
	})
}

// RemainingHead returns the provider's newest point while that is older than the last commit of the
// write path, and otherwise nil.
func (g *Group) RemainingHead() *replicate.Head {
	if g.Shipper == nil {
		return nil
	}
	return g.Shipper.Status().Remaining
}

// lostAllPoints reports whether the provider has lost the group, and has not received it again.
func (g *Group) lostAllPoints() bool {
	head := g.RemainingHead()
	return head != nil && !head.Complete()
}

// clusterWentBack implements replicate.Options.OnWentBack.
func (g *Group) clusterWentBack(head, committed ident.Point) {
	g.machine.sent.term = 0 // the cluster may grant the same term again
	text := fmt.Sprintf("the provider cluster was rolled back to an earlier state: of group %s it has %s, "+
		"and had committed %s. Hosts are not affected, and the missing data is sent again. Snapshots from that period are lost", g.Name, head, committed)
	if head.IsZero() {
		text = "the provider has no recovery point of group " + g.Name + ", because it was replaced or rolled back. Hosts are not affected, and all data is sent again"
	}
	g.Event("error", "group.cluster_went_back", text)
}
