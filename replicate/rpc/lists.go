package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Limits on the number of objects in a cluster, for objects that replies list in full.
const (
	MaxGroups        = 1 << 16
	MaxGatewayGroups = 1 << 10 // includes groups that the gateway gave up; keeps one gateway from exhausting MaxGroups

	listedNodes    = 1 << 10
	listedVolumes  = 1 << 12 // per point
	listedClasses  = 16
	listedRules    = 256 // of one kind, per volume
	listedInRecord = 1 << 16
)

// StatusLostMax is the number of lost ranges that the status of a group lists.
const StatusLostMax = 16

// JournalStepsMax is the number of steps that a JournalActivityRequest may ask for.
const JournalStepsMax = 1440

// listLimits holds the maximum length of each list in a reply. The comment above each section says
// how the producer stays within the limit. The server refuses to send a reply that exceeds it.
var listLimits = map[string]int{
	// Paginated: the caller requests the next page.
	"PointsReply.points":        1 << 17, // for builds without pagination; others get pages of 1000
	"PointExtentsReply.extents": 1 << 19,
	"ExplainPointReply.chunks":  1 << 16,

	// Sized by the request, which is rejected if it is too long.
	"HavePacksReply.missing": 1 << 20,
	"HasReply.have":          1 << 20,
	"FindReply.runs":         5 << 16,
	"FindInSeedsReply.hits":  1 << 16,

	"JournalActivityReply.steps": JournalStepsMax,

	// One run of points that were deleted by request, without a kept point between them.
	"FindInJournalReply.deleted": 1 << 19,

	// One for each cause, of each node that stores the group.
	"Kept.journal_losses":        8 * listedNodes,
	"GroupReport.journal_losses": 8,

	// Parts of a record, whose size in bytes is limited.
	"MachineRecord.former":    listedInRecord,
	"MachineRecord.sightings": listedInRecord,
	"MachineHome.disks":       listedInRecord,
	"MachineWriter.only":      listedInRecord,
	"MachinePlace.disks":      listedInRecord,
	"HostReport.alerts":       listedInRecord,
	"HostReport.space":        listedInRecord,
	"HostReport.mailboxes":    listedInRecord,
	"HostReport.sent":         listedInRecord,
	"HostRecord.unprotected":  listedInRecord,
	"HostRecord.orders":       listedInRecord,
	"HostRecord.retired":      listedInRecord,
	"Retirement.disks":        listedInRecord,

	// Copies of access rules: a node refuses to store longer lists.
	"SetAccessRequest.volumes": 1 << 14,
	"VolumeAccess.hosts":       listedRules,
	"VolumeAccess.initiators":  listedRules,
	"VolumeAccess.tls":         listedRules,
	"VolumeAccess.users":       listedRules,

	// At most one for each recovery plan.
	"ExchangeFailbacksReply.moves": 1 << 10,

	// Listed in full: creating an object beyond the limit is refused.
	"StatusReply.groups":           MaxGroups,
	"ReportReply.groups":           MaxGroups,
	"TogetherReply.groups":         MaxGroups,
	"ReportReply.calls":            MaxGroups,
	"GatewayCall.more":             MaxGatewayGroups,
	"GatewayCall.policies":         MaxPolicyEntries,
	"CallPolicy.exempt":            MaxPolicyEntries,
	"GroupPolicy.exempt":           MaxPolicyEntries,
	"PlacementReply.moving":        MaxGroups,
	"DisksReply.candidates":        1 << 16,
	"DisksReply.disks":             1 << 16,
	"GroupReport.pinned":           1 << 16,
	"PinsReply.pins":               1 << 16,
	"KeysReply.keys":               1 << 16,
	"GrantReply.gateways":          1 << 16,
	"StatusReply.hosts":            1 << 13,
	"TokensReply.tokens":           1 << 10,
	"StatusReply.nodes":            listedNodes,
	"ScrubReply.nodes":             listedNodes,
	"PutPackReply.nodes":           listedNodes,
	"PutBorrowedReply.nodes":       listedNodes,
	"GroupStatus.stalled_replicas": listedNodes,
	"GroupStatus.replicas":         listedNodes,
	"PlacementGroup.replicas":      listedNodes,
	"PlacementGroup.joining":       listedNodes,
	"EnrollReply.addresses":        2 * listedNodes, // a node that has moved may be listed twice
	"HereReply.addresses":          2 * listedNodes,
	"OpenSessionReply.volumes":     listedVolumes,
	"Stuck.volumes":                listedVolumes,
	"PointInfo.volumes":            listedVolumes,
	"GroupStatus.volumes":          listedVolumes,
	"ExplainPointReply.volumes":    listedVolumes,
	"Clone.volumes":                listedVolumes,
	"VolumeState.classes":          listedClasses,
	"JournalStep.class_bytes":      listedClasses,
	"ExplainPointReply.totals":     listedClasses,
}

// cutLimits is like listLimits for lists that may be partial, because the remainder is counted or
// reported next time. The server truncates longer lists, which can come from a node that runs an
// older build.
var cutLimits = map[string]int{
	"RuleReply.drops":               1 << 14,
	"GroupReport.gaps":              1 << 10,
	"GroupReport.damaged":           1 << 10,
	"GroupReport.lost":              StatusLostMax,
	"GroupStatus.lost":              StatusLostMax,
	"PointExtentsReply.lost":        1 << 10,
	"NodeStatus.shortfalls":         1 << 4,
	"NodeScrub.damages":             1 << 12,
	"MendReply.damages":             1 << 12,
	"SetAccessReply.shut":           listedVolumes,
	"Damage.ends":                   1 << 8,
	"DiskStatus.conflicts":          1 << 10,
	"DiskStatus.lost":               1 << 10,
	"VerifyDiskReply.differences":   1 << 10,
	"ReportReply.strays":            1 << 12,
	"ReportReply.dead_objects":      1 << 12,
	"ReportReply.confirmed_objects": 1 << 12,
	"ReportReply.needed_objects":    1 << 12,
}

// listName returns the key of a field in listLimits and cutLimits.
func listName(f protoreflect.FieldDescriptor) string {
	return string(f.FullName()[len(f.ParentFile().Package())+1:])
}

// ListLimit returns the maximum length of a repeated field in a reply, or false if no limit is
// defined.
func ListLimit(f protoreflect.FieldDescriptor) (int, bool) {
	limit := max(listLimits[listName(f)], cutLimits[listName(f)])
	return limit, limit > 0
}

// limitLists is the server interceptor that enforces listLimits and cutLimits.
func limitLists(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	reply, err := handle(ctx, req)
	if m, ok := reply.(proto.Message); ok && err == nil {
		err = checkLists(m.ProtoReflect())
	}
	return reply, err
}

func checkLists(m protoreflect.Message) (err error) {
	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && err == nil; i++ {
		switch f := fields.Get(i); {
		case f.IsList():
			list := m.Get(f).List()
			if limit, ok := ListLimit(f); ok && list.Len() > limit {
				if cutLimits[listName(f)] == 0 {
					return fmt.Errorf("the answer has %d items in %s, at most %d are sent", list.Len(), f.FullName(), limit)
				}
				list.Truncate(limit)
			}
			for j := 0; f.Message() != nil && j < list.Len() && err == nil; j++ {
				err = checkLists(list.Get(j).Message())
			}
		case f.Message() != nil && !f.IsMap() && m.Has(f):
			err = checkLists(m.Get(f).Message())
		}
	}

	return err
}
