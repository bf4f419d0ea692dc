package rpc

import (
	"testing"

	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/proto"
)

// Either end may be release 0.4.0, which uses the ordinary codec for this reply.
func TestReadBlocksReplyIsProtobuf(t *testing.T) {
	full := &ReadBlocksReply{Data: []byte("data"), Fast: true, Frames: []byte("frames"), ReadUs: 1, CompressUs: 2}
	if full.ProtoReflect().Descriptor().Fields().Len() != 5 {
		t.Fatal("add the new field here and to marshalBulk")
	}

	codecs := []encoding.CodecV2{Codec(), encoding.GetCodecV2("proto")}
	for _, want := range []*ReadBlocksReply{full, {Data: full.Data}, {}} {
		for i := range 4 {
			got := proto.CloneOf(full)
			b, err := codecs[i/2].Marshal(want)
			if err == nil {
				err = codecs[i%2].Unmarshal(b, got)
			}
			if err != nil || !proto.Equal(got, want) {
				t.Errorf("from codec %d to %d: got %v, want %v: %v", i/2, i%2, got, want, err)
			}
		}
	}
}
