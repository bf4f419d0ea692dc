package rights

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
)

// replyFields classifies each field of the replies that a gateway gets without naming a group of
// its own. A visible field may still be set when the whole reply is about another gateway's group,
// and a hidden one may not. A message is listed through its fields, unless it is hidden as a whole,
// or its name ends in a dot.
var replyFields = map[string]struct{ visible, hidden string }{
	"Provider/Status": {
		"defaults. cluster node leader leader_address applied_index edition changes level leaf_key_obstacle clock minimum_days " +
			"nodes.name nodes.id nodes.address nodes.voter nodes.leader " +
			"nodes.reachable nodes.pack_bytes nodes.packs nodes.error nodes.disk_bytes nodes.free_bytes nodes.full nodes.bucket_error nodes.bucket_advice " +
			"groups.group groups.name groups.head. groups.head_time groups.term groups.gateway groups.gateway_name groups.replicas groups.contact.state",
		"hosts groups.machine nodes.shortfalls groups.number groups.keep_last groups.points groups.volumes groups.verified groups.ingest_error groups.quota_bytes " +
			"groups.held_bytes groups.kept groups.lost groups.stuck groups.stalled groups.stalled_replicas " +
			"groups.unverified_ms groups.contact.age_ms groups.contact.lag_ms groups.contact.policy groups.contact.clock_ahead_seconds"},
	"Provider/Points": {"more newest kept named now", "points"}, // the counts are set only for a request that names a group
	// allocated is replaced by size minus free. Each node omits the candidates that another gateway
	// has claimed.
	"Provider/Disks": {"edition changes place.use place.error place.size place.free " +
		"candidates.node candidates.place candidates.size candidates.state", "disks place.allocated"},
	"Provider/DeletePoints": {"deleted", ""},
	"Points/Pins":           {"", "pins"},
	"Points/Scrub":          {scrubFields, "nodes.damages"},
	"Points/Scrubbed":       {scrubFields, "nodes.damages"},
	"Cluster/Lead":          {"leading address", ""},
	"Cluster/Transfer":      {"leader", ""},
	"Cluster/Autopilot":     {"settings.", ""},
	"Cluster/Placement":     {"replicas groups moving.group moving.name moving.replicas moving.joining", ""},
}

const scrubFields = "nodes.node nodes.packs nodes.bytes nodes.omitted nodes.error nodes.repaired nodes.ended nodes.disks_repaired nodes.disks_failed " +
	"nodes.journal_damaged"

// A new field or a new call fails this test until somebody has decided whether other gateways may
// see it.
func TestRepliesHideOtherGatewaysGroups(t *testing.T) {
	group, founding := ident.GroupID{UUID: ident.UUID{1}}, meta.RecoveryInput{Node: meta.Node{
		Name:    "n",
		ID:      "n/1",
		Address: "n:1",
	}}

	s, err := founding.State()
	if err == nil {
		err = s.Apply(2, meta.Encode(&meta.OpenSession{Group: group, Gateway: ident.UUID{9}, GatewayName: "owner"})).Err
	}
	if err != nil {
		t.Fatal(err)
	}

	caller, checked := meta.Subject{Role: Gateway, Name: "other"}, 0
	for _, name := range slices.Sorted(maps.Keys(Methods)) {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("weir.v1." + strings.Replace(name, "/", ".", 1)))
		if err != nil {
			continue // the calls between nodes, and the bulk calls, are not described in package rpc
		}

		method := d.(protoreflect.MethodDescriptor)
		request, reply := newMessage(t, method.Input()), newMessage(t, method.Output())
		fill(request, group)

		if !allowed(s, name, caller, request) && (!allowed(s, name, caller, request.New()) || needsObject[name]) {
			continue
		}

		fill(reply, group)
		all := setFields(reply, "")
		FilterReply(s, caller, reply.Interface())

		left, known := setFields(reply, ""), replyFields[name]
		for _, path := range all {
			switch visible, hidden := covers(known.visible, path, ""), covers(known.hidden, path, "."); {
			case !visible && !hidden:
				t.Errorf("%s: may every gateway see the field %s? Add it to replyFields, and if not, to FilterReply", name, path)
			case slices.Contains(left, path) != visible:
				t.Errorf("%s: field %s is visible: %v, want %v", name, path, !visible, visible)
			}
		}

		checked++
	}

	if checked < len(replyFields) {
		t.Errorf("%d calls were checked, and %d are listed", checked, len(replyFields))
	}
}

// needsObject lists the calls whose empty request passes the check of rights, and is refused by the
// handler.
var needsObject = map[string]bool{"Provider/ReadPoint": true, "Provider/PointExtents": true, "Provider/Leaves": true, "Provider/WaitPoint": true,
	"Blocks/SumBlocks": true, "Blocks/CompareBlocks": true, "Blocks/ReadBlocks": true, "Blocks/ChangedBlocks": true,
	"Provider/ExplainPoint": true, "Provider/NamePoint": true, "Points/Together": true, "Points/AddPin": true, "Signatures/SignBlocks": true,
	"Queries/ReadAnswer": true}

func allowed(s *meta.State, method string, caller meta.Subject, request protoreflect.Message) bool {
	if strings.HasPrefix(method, "Clones/") { // the gate looks up the clone, and each call is about one
		return false
	}
	return Methods[method].Allow(s, Call{Caller: caller, Request: request.Interface()}) == nil
}

func newMessage(t *testing.T, d protoreflect.MessageDescriptor) protoreflect.Message {
	m, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return m.New()
}

// fill sets every field of m, at every depth. Each list gets one element, and each field of bytes
// the ID of the group.
func fill(m protoreflect.Message, group ident.GroupID) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.IsMap():
			entries := m.Mutable(f).Map()
			entries.Set(filled(f.MapKey(), f.MapKey().Default(), group).MapKey(), filled(f.MapValue(), entries.NewValue(), group))
		case f.IsList():
			list := m.Mutable(f).List()
			list.Append(filled(f, list.NewElement(), group))
		default:
			m.Set(f, filled(f, m.NewField(f), group))
		}
	}
}

// filled returns a value that is not zero, of the same type as the empty one.
func filled(f protoreflect.FieldDescriptor, empty protoreflect.Value, group ident.GroupID) protoreflect.Value {
	if f.Message() != nil {
		fill(empty.Message(), group)
		return empty
	}
	for _, v := range []any{true, "x", group.UUID[:], int32(1), int64(1), uint32(1), uint64(1), float32(1), float64(1), protoreflect.EnumNumber(1)} {
		if reflect.TypeOf(v) == reflect.TypeOf(empty.Interface()) {
			return protoreflect.ValueOf(v)
		}
	}
	panic("no value for " + f.FullName())
}

// setFields returns the paths of the fields of m that are set and are not messages.
func setFields(m protoreflect.Message, prefix string) (paths []string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch path := prefix + string(f.Name()); {
		case f.Message() == nil || f.IsMap():
			paths = append(paths, path)
		case f.IsList():
			paths = append(paths, setFields(v.List().Get(0).Message(), path+".")...)
		default:
			paths = append(paths, setFields(v.Message(), path+".")...)
		}
		return true
	})

	return paths
}

// covers reports whether a list names path, or a message that contains it. The name of such a
// message must end in a dot after suffix is appended.
func covers(list, path, suffix string) bool {
	return slices.ContainsFunc(strings.Fields(list), func(name string) bool {
		return name == path || strings.HasSuffix(name+suffix, ".") && strings.HasPrefix(path, name+suffix)
	})
}
