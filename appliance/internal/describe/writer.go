package describe

import (
	"cmp"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// RanElsewhere describes the unprotected copies of a machine on the hosts of gateways other than
// self. active is a gateway at which one is running or paused, or "". changed is the latest time at
// which one started or stopped, or 0. If it differs between two calls, another host may have
// written to shared disks in between.
func RanElsewhere(m *rpc.MachineRecord, self string) (active string, changed int64) {
	for _, seen := range m.GetSightings() {
		switch state := seen.GetState(); {
		case seen.GetGateway() == self:
		case state == rpc.SightingRunning, state == rpc.SightingPaused:
			active, changed = seen.GetGateway(), max(changed, seen.GetSince())
		case state == rpc.SightingOff:
			changed = max(changed, seen.GetSince())
		}
	}
	return active, changed
}

// Writer returns the gateway that has begun to overwrite the disks of a machine that is at home, or
// "".
func Writer(m *rpc.MachineRecord) string {
	if m.GetLive() != nil {
		return ""
	}
	return m.GetWriter().GetGateway()
}

// HalfWritten describes a machine that has a Writer.
func HalfWritten(m *rpc.MachineRecord) string {
	w := m.GetWriter()
	return "a " + w.GetOperation() + " at gateway " + w.GetGateway() + " has not finished writing the disks of machine " + m.GetName()
}

// HalfWrittenAction returns the advice for HalfWritten.
func HalfWrittenAction(m *rpc.MachineRecord) string {
	words := []string{"weir", "restore", m.GetName(), "--at", cmp.Or(m.GetWriter().GetPoint(), api.LatestPoint)}
	for _, disk := range m.GetWriter().GetOnly() {
		words = append(words, "--only", disk)
	}
	return api.Step("another gateway of the site can stand in if the host is lost; to make the disks whole, run on "+Writer(m), shell.Join(words...))
}

// GatewayIsDown reports whether the cluster knows that a gateway has stopped or is unreachable.
func GatewayIsDown(st *rpc.StatusReply, gateway string) bool {
	for _, g := range st.GetGroups() {
		if state := contact.State(g.GetContact().GetState()); g.GetGatewayName() == gateway && (state == contact.Online || state == contact.Unknown) {
			return false
		}
	}
	return st != nil
}
