package rpc

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// framesField is the number of ReadBlocksReply.frames. The methods below use the ordinary encoding
// of protobuf, but put that field first, which saves a copy of it at each end.
const framesField = 3

func (r *ReadBlocksReply) marshalBulk() mem.BufferSlice {
	rest, _ := proto.Marshal(&ReadBlocksReply{
		Data:       r.GetData(),
		Fast:       r.GetFast(),
		ReadUs:     r.GetReadUs(),
		CompressUs: r.GetCompressUs(),
	}) // it has no text that could be invalid
	head := protowire.AppendVarint(protowire.AppendTag(nil, framesField, protowire.BytesType), uint64(len(r.GetFrames())))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(r.GetFrames()), mem.SliceBuffer(rest)}
}

func (r *ReadBlocksReply) unmarshalBulk(s mem.BufferSlice) error {
	r.Reset()
	b := s.Materialize()
	if field, typ, n := protowire.ConsumeTag(b); field == framesField && typ == protowire.BytesType {
		if frames, m := protowire.ConsumeBytes(b[n:]); m > 0 {
			r.Frames, b = frames, b[n+m:]
		}
	}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(b, r)
}
