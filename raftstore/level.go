package raftstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// Levels of the metadata: which commands a node applies. A node that meets a command that it does not know stops, so the
// leader proposes those of a level only when all members that answer have reached it.
const (
	levelTokens  = 1 // tokens and the autopilot
	levelObjects = 2 // objects of a bucket
	levelQuotas  = 3 // quotas of groups
	levelSealed  = 4 // objects that are encrypted
	levelLocks   = 5 // locks, minutes of rules, times of points, rights of certificates; in force by meta.Upgrade

	level = levelLocks
)

// meet asks the members that have not reported to this leader yet; those that do not answer now are not known.
func (n *Node) meet(ctx context.Context) {
	unknown := slices.ContainsFunc(view(n.fsm, (*meta.State).Nodes), func(node meta.Node) bool {
		_, known := n.house.levelOf(node.ID)
		return !known
	})
	if unknown {
		n.collect(ctx)
	}
}

// requireLevel refuses what a member that answers could not apply.
func (n *Node) requireLevel(ctx context.Context, want uint32) error {
	n.meet(ctx)
	for _, node := range view(n.fsm, (*meta.State).Nodes) {
		if have, ok := n.house.levelOf(node.ID); ok && node.ID != n.ID() && have < want {
			return fmt.Errorf("%w: node %s applies level %d of the metadata, this takes level %d", rpc.ErrTooOld, node.Name, have, want)
		}
	}
	return nil
}

// groupFormat returns the highest version of wire formats that a gateway may send: that all members decode, of those that
// have answered. All count, since a group may move to any of them while the session lasts.
func (n *Node) groupFormat(ctx context.Context) uint32 {
	n.meet(ctx)
	format := uint32(formatMax)
	for _, node := range view(n.fsm, (*meta.State).Nodes) {
		if have, ok := n.house.formatOf(node.ID); ok && node.ID != n.ID() {
			format = min(format, have)
		}
	}
	return format
}

// levelOf returns the level of a node's last report.
func (h *house) levelOf(id string) (uint32, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.reports[id]
	return r.level, ok
}

// formatOf returns the wire format of a node's last report.
func (h *house) formatOf(id string) (uint32, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.reports[id]
	return r.format, ok
}

// silent reports whether a node is known not to answer. A leader that has just been elected has asked nobody yet.
func (h *house) silent(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, silent := h.silentSince[id]
	return silent
}

// answers reports whether a node has answered the leader's last question.
func (h *house) answers(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, known := h.reports[id]
	_, silent := h.silentSince[id]
	return known && !silent
}
