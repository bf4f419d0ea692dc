package rpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// What a cluster admits of things that its answers list whole.
const (
	MaxGroups        = 1 << 16
	MaxGatewayGroups = 1 << 10 // with those that it has given up; so that one gateway does not use up those of the cluster

	listedNodes   = 1 << 10
	listedVolumes = 1 << 12 // of a point
	listedClasses = 16
)

// listLimits has the most items of lists in an answer. Who makes the list keeps to it, in the way that stands above each block;
// the server sends no answer that does not.
var listLimits = map[string]int{
	// In pages: the caller asks on.
	"PointsReply.points":        1 << 17, // for builds that know no pages; 1000 for the others
	"PointExtentsReply.extents": 1 << 19,
	"ExplainPointReply.chunks":  1 << 16,

	// As long as the question, which is refused when it is too long.
	"HavePacksReply.missing": 1 << 20,
	"HasReply.have":          1 << 20,
	"FindReply.runs":         5 << 16,

	// Whole: one more is refused when it is made.
	"StatusReply.groups":        MaxGroups,
	"ReportReply.groups":        MaxGroups,
	"TogetherReply.groups":      MaxGroups,
	"ReportReply.calls":         MaxGroups,
	"GatewayCall.more":          MaxGatewayGroups,
	"PlacementReply.moving":     MaxGroups,
	"DisksReply.disks":          1 << 16,
	"GroupReport.pinned":        1 << 16,
	"PinsReply.pins":            1 << 16,
	"KeysReply.keys":            1 << 16,
	"GrantReply.gateways":       1 << 16,
	"TokensReply.tokens":        1 << 10,
	"StatusReply.nodes":         listedNodes,
	"ScrubReply.nodes":          listedNodes,
	"PutPackReply.nodes":        listedNodes,
	"PutBorrowedReply.nodes":    listedNodes,
	"GroupStatus.replicas":      listedNodes,
	"PlacementGroup.replicas":   listedNodes,
	"PlacementGroup.joining":    listedNodes,
	"EnrollReply.addresses":     2 * listedNodes, // a node that has moved may be told of twice
	"HereReply.addresses":       2 * listedNodes,
	"OpenSessionReply.volumes":  listedVolumes,
	"PointInfo.volumes":         listedVolumes,
	"GroupStatus.volumes":       listedVolumes,
	"ExplainPointReply.volumes": listedVolumes,
	"Clone.volumes":             listedVolumes,
	"VolumeState.classes":       listedClasses,
	"ExplainPointReply.totals":  listedClasses,
}

// cutLimits is listLimits for lists of which a part will do: the rest is counted, or told the next time. The server cuts what is longer,
// as what a node of an earlier build has found may be.
var cutLimits = map[string]int{
	"RuleReply.drops":               1 << 14,
	"GroupReport.gaps":              1 << 10,
	"NodeStatus.shortfalls":         1 << 4,
	"NodeScrub.damages":             1 << 12,
	"MendReply.damages":             1 << 12,
	"SetAccessReply.shut":           listedVolumes,
	"Damage.ends":                   1 << 8,
	"DiskStatus.conflicts":          1 << 10,
	"VerifyDiskReply.differences":   1 << 10,
	"ReportReply.strays":            1 << 12,
	"ReportReply.dead_objects":      1 << 12,
	"ReportReply.confirmed_objects": 1 << 12,
	"ReportReply.needed_objects":    1 << 12,
}

// listName is what a field is called in the tables.
func listName(f protoreflect.FieldDescriptor) string {
	return string(f.FullName()[len(f.ParentFile().Package())+1:])
}

// ListLimit returns the most items that a repeated field of an answer has; false if none is laid down.
func ListLimit(f protoreflect.FieldDescriptor) (int, bool) {
	limit := max(listLimits[listName(f)], cutLimits[listName(f)])
	return limit, limit > 0
}

// limitLists is the interceptor that keeps answers to listLimits.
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
