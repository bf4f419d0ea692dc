package nbd_test

import (
	"fmt"
	"log"
	"net"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/target/nbd/client"
)

// oneDisk exports a device under the name "disk".
type oneDisk struct{ device target.Device }

func (oneDisk) List() []nbd.ExportInfo { return []nbd.ExportInfo{{Name: "disk"}} }

func (o oneDisk) Export(name string) (target.Device, nbd.ExportInfo, error) {
	if name != "disk" {
		return nil, nbd.ExportInfo{}, nbd.ErrUnknownExport
	}
	return o.device, nbd.ExportInfo{Name: name}, nil
}

// This example serves a device over NBD. A client writes to it.
func Example() {
	device := memory.New(1<<20, 512)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}

	server := nbd.NewServer(oneDisk{device}, nbd.Options{})
	go server.Serve(listener)
	defer server.Close()

	c, err := client.Dial(listener.Addr().String(), "disk")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	block := make([]byte, 512)
	copy(block, "hello")
	if err := c.WriteAt(block, 0, true); err != nil {
		log.Fatal(err)
	}

	read := make([]byte, 5)
	if err := device.ReadAt(read, 0); err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s\n", read)
	// Output: hello
}
