package iscsi_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

// singleTarget offers one device to every initiator.
type singleTarget struct {
	device target.Device
	info   iscsi.TargetInfo
}

func (s singleTarget) List() []iscsi.TargetInfo { return []iscsi.TargetInfo{s.info} }

func (s singleTarget) Target(iqn string) (target.Device, iscsi.TargetInfo, error) {
	if iqn != s.info.IQN {
		return nil, iscsi.TargetInfo{}, iscsi.ErrUnknownTarget
	}
	return s.device, s.info, nil
}

// This example serves a device over iSCSI. An initiator writes to it.
func Example() {
	device := memory.New(1<<20, 512)
	info := iscsi.TargetInfo{IQN: iscsi.IQN("disk"), ID: [16]byte{1}} // hosts recognize a disk by its ID, so each needs its own
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}

	server := iscsi.NewServer(singleTarget{device, info}, iscsi.Options{})
	go server.Serve(listener)
	defer server.Close()

	// This initiator stands for any other, such as open-iscsi or QEMU.
	session, err := initiator.Dial(context.Background(), listener.Addr().String(), info.IQN, initiator.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close()

	block := make([]byte, 512)
	copy(block, "hello")
	if err := session.WriteAt(block, 0, true); err != nil {
		log.Fatal(err)
	}

	read := make([]byte, 5)
	if err := device.ReadAt(read, 0); err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s\n", read)
	// Output: hello
}
