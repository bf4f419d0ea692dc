package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// The blocks of an export and the parts of a file both wait for the gateway's limit.
func TestLimitCoversBlocksAndFiles(t *testing.T) {
	const reads = 10
	for _, request := range []proto.Message{new(ReadBlocksRequest), new(AnswerRequest)} {
		synctest.Test(t, func(t *testing.T) {
			c := &Client{opt: ClientOptions{Line: new(Line)}}
			c.opt.Line.Limit.Set(readSliceMin)

			began := time.Now()
			for range reads {
				settle := c.paceRead(t.Context(), "node:8481", request, []grpc.CallOption{ReplyBytes{Max: readSliceMin}})
				settle(readSliceMin)
			}

			if paced := int(time.Since(began).Round(time.Second) / time.Second); paced != reads-1 {
				t.Errorf("%T: %d of %d reads have waited for the limit", request, paced, reads)
			}
		})
	}
}
