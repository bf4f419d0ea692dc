package iscsi_test

import (
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

func TestEveryReplyPassesBeforeReply(t *testing.T) {
	var calls atomic.Int64
	addr, _ := serve(t, new(shelf).with("v", memory.New(mib, 512)), iscsi.Options{BeforeReply: func() { calls.Add(1) }})
	s := dial(t, addr, "v", initiator.Options{})
	for _, blocks := range []byte{1, 1, 200} {
		before, read10 := calls.Load(), []byte{0x28, 0, 0, 0, 0, 0, 0, 0, blocks, 0}
		if _, err := s.Command(read10, nil, make([]byte, 512*int(blocks))); err != nil || calls.Load() == before {
			t.Errorf("read of %d blocks: %d calls, %v", blocks, calls.Load()-before, err)
		}
	}
}
