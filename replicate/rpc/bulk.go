package rpc

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec that everything but bulk uses
	"google.golang.org/grpc/mem"
)

// MaxMessageBytes bounds one message in either direction. It allows for a pack with its header, or
// a commit with small packs.
const MaxMessageBytes = pack.MaxBytes + 4<<20

// PutPackRequest asks a node to store a pack on a quorum of the group's replicas.
type PutPackRequest struct {
	Group     ident.GroupID
	Term      uint64
	ID        pack.ID
	Forwarded bool   // sent by another node: store the pack locally and do not forward it
	Data      []byte // the whole pack; a server may keep it until it calls Release

	pooled mem.Buffer // counts the users of Data if that is from pack.Buffers; otherwise nil
}

// OwnPooled declares that Data is from pack.Buffers. It goes back there after the last Release,
// once gRPC has sent it too.
func (r *PutPackRequest) OwnPooled() { r.pooled = mem.NewBuffer(new(r.Data), pack.Buffers) }

// Hold keeps Data valid until one more call to Release.
func (r *PutPackRequest) Hold() {
	if r.pooled != nil {
		r.pooled.Ref()
	}
}

// Release ends one use of Data. Without it, the memory is left to the garbage collector.
func (r *PutPackRequest) Release() {
	if r.pooled != nil {
		r.pooled.Free()
	}
}

// Forward returns the request that passes r's pack to another node. It shares r's Data.
func (r *PutPackRequest) Forward() *PutPackRequest {
	q := *r
	q.Forwarded = true
	return &q
}

// PackData is a whole pack.
type PackData struct {
	Data []byte
}

const putHeadBytes = 16 + 8 + 33 + 1

// bulk is a message that bypasses protobuf. It has a short header and a long body, which is sent
// without copying.
type bulk interface {
	marshalBulk() mem.BufferSlice
	unmarshalBulk(mem.BufferSlice) error
}

func (r *PutPackRequest) marshalBulk() mem.BufferSlice {
	head := make([]byte, putHeadBytes)
	copy(head, r.Group.UUID[:])
	binary.LittleEndian.PutUint64(head[16:], r.Term)
	copy(head[24:], r.ID[:])
	if r.Forwarded {
		head[57] = 1
	}
	if r.Hold(); r.pooled != nil { // gRPC releases it
		return mem.BufferSlice{mem.SliceBuffer(head), r.pooled}
	}
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(r.Data)}
}

func (r *PutPackRequest) unmarshalBulk(s mem.BufferSlice) error {
	n := s.Len() - putHeadBytes
	if n < 0 || n > pack.MaxBytes {
		return fmt.Errorf("%w: pack message of %d bytes", ErrBadRequest, s.Len())
	}

	if n < pack.PooledMin {
		r.Data = make([]byte, n)
	} else {
		r.Data = *pack.Buffers.Get(n)
		r.OwnPooled()
	}

	b, from := make([]byte, putHeadBytes), s.Reader()
	defer from.Close()

	_, _ = io.ReadFull(from, b) // s is in memory and long enough
	_, _ = io.ReadFull(from, r.Data)
	copy(r.Group.UUID[:], b)
	r.Term = binary.LittleEndian.Uint64(b[16:])
	copy(r.ID[:], b[24:])
	r.Forwarded = b[57] == 1
	return nil
}

func (d *PackData) marshalBulk() mem.BufferSlice { return mem.BufferSlice{mem.SliceBuffer(d.Data)} }

func (d *PackData) unmarshalBulk(s mem.BufferSlice) error {
	if s.Len() > pack.MaxBytes {
		return fmt.Errorf("%w: pack of %d bytes", ErrBadRequest, s.Len())
	}
	d.Data = s.Materialize()
	return nil
}

// codec encodes bulk messages without copying, and all other messages as protobuf.
type codec struct{ proto encoding.CodecV2 }

// Codec returns the codec that both ends of every connection must use.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2("proto")} }

func (c codec) Name() string { return "proto" }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if b, ok := v.(bulk); ok {
		return b.marshalBulk(), nil
	}
	return c.proto.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if b, ok := v.(bulk); ok {
		return b.unmarshalBulk(data)
	}
	return c.proto.Unmarshal(data, v)
}

// BulkServer answers the calls that carry packs.
type BulkServer interface {
	PutPack(context.Context, *PutPackRequest) (*PutPackReply, error)
	FetchPack(context.Context, *FetchPackRequest) (*PackData, error)
}

// The names of the service and of its calls.
const (
	bulkService   = "weir.v1.Bulk"
	PutPackMethod = "/" + bulkService + "/PutPack"
	fetchMethod   = "/" + bulkService + "/FetchPack"
)

// RegisterBulkServer registers s with r as the handler of the bulk calls.
func RegisterBulkServer(r grpc.ServiceRegistrar, s BulkServer) {
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: bulkService,
		HandlerType: (*BulkServer)(nil),
		Methods: []grpc.MethodDesc{
			{MethodName: "PutPack", Handler: bulkHandler(PutPackMethod, BulkServer.PutPack)},
			{MethodName: "FetchPack", Handler: bulkHandler(fetchMethod, BulkServer.FetchPack)},
		},
		Metadata: "replicate/rpc/bulk.go",
	}, s)
}

// bulkHandler adapts one call to gRPC's handler type.
func bulkHandler[Req, Rep any](method string, call func(BulkServer, context.Context, *Req) (*Rep, error)) grpc.MethodHandler {
	return func(srv any, ctx context.Context, dec func(any) error, mw grpc.UnaryServerInterceptor) (any, error) {
		in := new(Req)
		if err := dec(in); err != nil {
			return nil, err
		}
		h := func(ctx context.Context, req any) (any, error) { return call(srv.(BulkServer), ctx, req.(*Req)) }
		if mw == nil {
			return h(ctx, in)
		}
		return mw(ctx, in, &grpc.UnaryServerInfo{Server: srv, FullMethod: method}, h)
	}
}

// PutPack calls BulkServer.PutPack over cc.
func PutPack(ctx context.Context, cc grpc.ClientConnInterface, r *PutPackRequest) (*PutPackReply, error) {
	out := new(PutPackReply)
	if err := cc.Invoke(ctx, PutPackMethod, r, out); err != nil {
		return nil, FromStatus(err)
	}
	return out, nil
}

// FetchPack calls BulkServer.FetchPack over cc.
func FetchPack(ctx context.Context, cc grpc.ClientConnInterface, r *FetchPackRequest) (*PackData, error) {
	out := new(PackData)
	if err := cc.Invoke(ctx, fetchMethod, r, out); err != nil {
		return nil, FromStatus(err)
	}
	return out, nil
}
