package scrub

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/replicate/rpc"
)

// scrubTimeout bounds a scrub of the whole cluster.
const scrubTimeout = 7 * 24 * time.Hour

// Scrubber has the nodes read what they store, and mends from the gateway's volumes what no replica can. It owns the watch that
// follows their own scrubs, for all groups at once.
type Scrubber struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  *group.Set
	alerts  Alerts
	watch   *scrubWatch // nil where nobody deals with what is found
}

// Alerts raises the alert for damage at a subject, or clears it if text is empty.
type Alerts interface {
	SetMismatch(subject, text string)
}

// New returns a Scrubber that reports unrepaired damage to alerts.
func New(p *daemon.Process, c *cluster.Client, groups *group.Set, alerts Alerts) *Scrubber {
	return &Scrubber{proc: p, cluster: c, groups: groups, alerts: alerts}
}

// Scrub implements admin.Scrubber. Each damage is an event too.
func (s *Scrubber) Scrub(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (api.ScrubResult, error) {
	if _, err := s.cluster.Up(); err != nil {
		return api.ScrubResult{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, scrubTimeout)
	defer cancel()
	report(api.Progress{What: "reading what the providers store", Unit: "bytes"})
	r, err := rpc.NewPointsClient(s.cluster.Conn).Scrub(ctx, &rpc.ScrubRequest{Everywhere: true, BytesPerSecond: uint64(bytesPerSecond)})
	if err != nil {
		return api.ScrubResult{}, apierr.FromCluster(err)
	}
	out := api.ScrubResult{Sound: true}
	for _, n := range r.GetNodes() {
		node := describeScrub(n)
		s.watch.take(n.GetNode(), n.GetEnded(), time.Now())
		if s.repair(ctx, &node, report) {
			s.watch.postpone(n.GetNode(), time.Now())
		}
		out.Sound = out.Sound && node.Error == "" && len(node.Damages) == 0
		s.scrubEvents(node)
		out.Nodes = append(out.Nodes, node)
	}
	return out, nil
}

func describeScrub(n *rpc.NodeScrub) api.ScrubNode {
	out := api.ScrubNode{Node: n.GetNode(), Packs: n.GetPacks(), Bytes: n.GetBytes(), Omitted: n.GetOmitted(), Error: n.GetError(), Repaired: n.GetRepaired()}
	for _, d := range n.GetDamages() {
		out.Damages = append(out.Damages, scrubDamage(d))
	}
	return out
}

func scrubDamage(d *rpc.Damage) api.ScrubDamage {
	return api.ScrubDamage{Volume: d.GetVolumeName(), VolumeID: describe.UUID(d.GetVolume()),
		Range: api.Range{Off: d.GetOffset(), Len: d.GetLength()}, Points: d.GetEnds(), Error: d.GetError()}
}

// scrubEventsMax bounds the events of one node.
const scrubEventsMax = 20

func (s *Scrubber) scrubEvents(n api.ScrubNode) {
	if n.Error != "" {
		s.proc.Event("error", "scrub.failed", fmt.Sprintf("node %s was not scrubbed: %s", n.Node, n.Error))
	}
	if n.Repaired > 0 {
		s.proc.Event("warning", "scrub.repaired", fmt.Sprintf("node %s: %d bytes were damaged and are repaired from another replica", n.Node, n.Repaired))
	}
	if n.Mended > 0 {
		s.proc.Event("warning", "scrub.mended", fmt.Sprintf("node %s: %d bytes were damaged, no other replica had them, and they are stored anew from the gateway's own content", n.Node, n.Mended))
	}
	if n.Error == "" && len(n.Damages) == 0 {
		s.alerts.SetMismatch("node "+n.Node, "")
	} else if len(n.Damages) > 0 {
		s.alerts.SetMismatch("node "+n.Node, fmt.Sprintf("a scrub found %d damaged ranges at node %s that neither another replica nor the gateway could repair", len(n.Damages), n.Node))
	}
	for i, d := range n.Damages {
		if i == scrubEventsMax {
			s.proc.Event("error", "scrub.damage", fmt.Sprintf("node %s: %d more ranges are damaged", n.Node, len(n.Damages)-i+int(n.Omitted)))
			return
		}
		s.proc.Event("error", "scrub.damage", fmt.Sprintf("node %s can not read %d bytes at %d of volume %s at %d points: %s", n.Node, d.Range.Len,
			d.Range.Off, d.Volume, len(d.Points), d.Error))
	}
	if n.Error == "" && len(n.Damages) == 0 {
		s.proc.Event("info", "scrub.sound", fmt.Sprintf("node %s: %d packs of %d bytes are sound", n.Node, n.Packs, n.Bytes))
	}
}
