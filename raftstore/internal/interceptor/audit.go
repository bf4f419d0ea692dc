package interceptor

import (
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"strings"

	"google.golang.org/grpc"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// audited handles a call, and writes it to the audit log if its entry in the table of rights
// requires that.
func (g *Gate) audited(ctx context.Context, method string, when rights.Audit, c rights.Call, handle grpc.UnaryHandler) (any, error) {
	switch when {
	case rights.Never:
		return handle(ctx, c.Request)
	case rights.WhenChanged:
		reply, err := handle(ctx, c.Request)
		if err == nil && reply.(interface{ GetChanged() bool }).GetChanged() {
			port.AuditDone(g.ctx, g.audit, g.change(ctx, method, c))
		}
		return reply, err
	case rights.AtLeader:
		if err := g.raft.RequireLeader(ctx); err != nil {
			return nil, err
		}
	}

	end, err := g.audit.Begin(ctx, g.change(ctx, method, c))
	if err != nil {
		return nil, err
	}

	reply, err := handle(ctx, c.Request)
	end(convert.Translate(err))
	return reply, err
}

func (g *Gate) change(ctx context.Context, method string, c rights.Call) port.Change {
	name := path.Base(method)
	ch := port.Change{
		Role:   c.Caller.Role,
		Name:   c.Caller.Name,
		Action: strings.ToLower(name[:1]) + name[1:],
		Target: consensus.View(g.raft, func(s *meta.State) string { return rights.Target(s, c) }),
	}

	if p, ok := grpcpeer.FromContext(ctx); ok {
		ch.From = p.Addr.String()
	}
	if m, ok := c.Request.(proto.Message); ok {
		ch.Request = auditFields(m.ProtoReflect())
	}
	return ch
}

// auditItemsMax bounds the items of a list that the audit log names.
const auditItemsMax = 16

// auditFields describes a message by the fields that are set.
func auditFields(m protoreflect.Message) map[string]any {
	out := map[string]any{}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		var items []any
		switch {
		case f.Name() == "secret":
			return true
		case f.IsList():
			for i := range min(v.List().Len(), auditItemsMax) {
				items = append(items, auditValue(f, v.List().Get(i)))
			}
			if more := v.List().Len() - auditItemsMax; more > 0 {
				items = append(items, fmt.Sprintf("%d more", more))
			}
		case f.IsMap():
			v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
				items = append(items, map[string]any{k.String(): auditValue(f.MapValue(), v)})
				return len(items) < auditItemsMax
			})
		default:
			out[f.TextName()] = auditValue(f, v)
			return true
		}

		out[f.TextName()] = items
		return true
	})

	return out
}

// auditValue shows IDs and digests. Other bytes may be content or secrets, and are only counted.
func auditValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return auditFields(v.Message())
	case protoreflect.BytesKind:
		if id, err := rpc.ToUUID(v.Bytes()); err == nil && f.Name() != "data" {
			return id.String()
		}
		if f.Name() == "digest" {
			return hex.EncodeToString(v.Bytes()[:min(len(v.Bytes()), 8)])
		}
		return fmt.Sprintf("%d bytes", len(v.Bytes()))
	}

	return v.Interface()
}
