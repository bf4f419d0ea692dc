package raftstore

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// gatewayMethods lists the methods that the table of rights permits to a gateway. The table does
// not say which of them only read.
func gatewayMethods() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(rights.Methods)), func(method string) bool {
		return !slices.Contains(rights.Methods[method].Who, rights.Gateway)
	})
}

// requestMaker builds requests about the objects of an estate from the names of their fields, so
// that a new method needs no code here.
type requestMaker struct {
	*estate
	rng   *rand.Rand
	point *rpc.Point
}

// call sends a request for a method as the estate's gateway. It gives up on a call that waits, such
// as for a disk.
func (m requestMaker) call(method string) error {
	request := m.requests()[method] // the bulk calls have no descriptors
	if d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("weir.v1." + strings.Replace(method, "/", ".", 1))); err == nil {
		typ, err := protoregistry.GlobalTypes.FindMessageByName(d.(protoreflect.MethodDescriptor).Input().FullName())
		wantErr(m.t, err, nil)
		request = m.fill(typ.New()).Interface()
	} else if request == nil {
		m.t.Fatalf("%s has no descriptor; add it to estate.requests", method)
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), 3*time.Second)
	defer cancel()
	return m.gw.cl.Invoke(ctx, "/weir.v1."+method, request, &emptypb.Empty{})
}

func (m requestMaker) fill(message protoreflect.Message) protoreflect.Message {
	if _, ok := message.Interface().(*rpc.Point); ok {
		return m.point.ProtoReflect()
	}

	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.IsMap(), f.Message() != nil && m.rng.IntN(4) == 0:
		case f.IsList():
			list := message.Mutable(f).List()
			list.Append(m.value(f, list.NewElement()))
		default:
			message.Set(f, m.value(f, message.NewField(f)))
		}
	}

	return message
}

func (m requestMaker) value(f protoreflect.FieldDescriptor, zero protoreflect.Value) protoreflect.Value {
	g := m.gw
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protoreflect.ValueOf(m.fill(zero.Message()))
	case protoreflect.BoolKind:
		return protoreflect.ValueOf(m.rng.IntN(2) == 0)
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOf(m.rng.Uint32N(3))
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOf(map[protoreflect.Name]uint64{"term": g.term, "bytes": 1}[f.Name()])
	case protoreflect.StringKind:
		return protoreflect.ValueOf(map[protoreflect.Name]string{
			"gateway":      "gw",
			"gateway_name": "gw",
			"group_name":   "renamed",
			"role":         rights.Gateway,
			"name":         []string{"", "gw"}[m.rng.IntN(2)],
			"node":         "n1",
			"kind":         "raw",
			"place":        m.dir + "/d.img",
		}[f.Name()])
	case protoreflect.BytesKind:
		return protoreflect.ValueOf(map[protoreflect.Name][]byte{
			"group":      g.group.UUID[:],
			"from":       g.group.UUID[:],
			"volume":     g.volume.UUID[:],
			"gateway":    g.id[:],
			"id":         m.id,
			"copy":       m.id,
			"data":       make([]byte, 4096),
			"definition": []byte(`{"suspect_points":[{"found":"2100-01-01T00:00:00Z"}]}`),
		}[f.Name()])
	}

	return zero
}
