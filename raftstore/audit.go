package raftstore

import (
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"strings"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/grpc"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Audit is the audit log of a node. Its methods are safe for concurrent use.
type Audit interface {
	// Begin notes a change before it is made, and returns what notes its outcome. It may hold back a caller that makes very many;
	// it fails only when ctx ends meanwhile, and then the change is not made.
	Begin(ctx context.Context, c Change) (end func(error), err error)
	// Refused notes a call that its caller has no right to.
	Refused(c Change, why error)
}

// Change is what somebody asks of a node.
type Change struct {
	Role, Name string         // of the caller
	From       string         // its HOST:PORT; empty for what the node does by itself
	Action     string         // such as deletePoints
	Target     string         // GATEWAY/GROUP, a name, or "cluster"
	Request    map[string]any // without content and secrets; encodes as JSON
}

type noAudit struct{}

func (noAudit) Begin(context.Context, Change) (func(error), error) { return func(error) {}, nil }
func (noAudit) Refused(Change, error)                              {}

// noteDone writes a change that was made already.
func noteDone(ctx context.Context, a Audit, c Change) {
	if end, err := a.Begin(ctx, c); err == nil {
		end(nil)
	}
}

// audited has a call handled, and written to the audit log as its entry in the table says.
func (g gate) audited(ctx context.Context, method string, when rights.Audit, c rights.Call, handle grpc.UnaryHandler) (any, error) {
	switch when {
	case rights.Never:
		return handle(ctx, c.Request)
	case rights.WhenChanged:
		reply, err := handle(ctx, c.Request)
		if err == nil && reply.(interface{ GetChanged() bool }).GetChanged() {
			noteDone(g.s.ctx, g.s.opt.Audit, g.change(ctx, method, c))
		}
		return reply, err
	case rights.AtLeader:
		if err := g.s.requireLeader(ctx); err != nil {
			return nil, err
		}
	}
	end, err := g.s.opt.Audit.Begin(ctx, g.change(ctx, method, c))
	if err != nil {
		return nil, err
	}
	reply, err := handle(ctx, c.Request)
	end(translate(err))
	return reply, err
}

func (g gate) change(ctx context.Context, method string, c rights.Call) Change {
	name := path.Base(method)
	ch := Change{Role: c.Caller.Role, Name: c.Caller.Name, Action: strings.ToLower(name[:1]) + name[1:],
		Target: view(g.s.fsm, func(s *meta.State) string { return rights.Target(s, c) })}
	if p, ok := grpcpeer.FromContext(ctx); ok {
		ch.From = p.Addr.String()
	}
	if m, ok := c.Request.(proto.Message); ok {
		ch.Request = auditFields(m.ProtoReflect())
	}
	return ch
}

func (c *branchConn) change(action, target string) Change {
	return Change{Role: string(c.peer.role), Name: c.peer.name, From: c.RemoteAddr().String(), Action: action, Target: target}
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
