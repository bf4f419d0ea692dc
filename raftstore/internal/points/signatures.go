package points

import (
	"context"

	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/signature"
)

// signReads is the number of concurrent reads for one request.
const signReads = 4

// SignatureService describes blocks to gateways that keep no copy of them.
type SignatureService struct {
	rpc.UnsafeSignaturesServer
	Reads *ReadService
}

// SignBlocks implements rpc.SignaturesServer.
func (s SignatureService) SignBlocks(ctx context.Context, r *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	return signature.Answer(ctx, s.Reads, r, signReads)
}
