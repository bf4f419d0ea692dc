package client_test

import (
	"fmt"
	"log"
	"net"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/target/nbd/client"
)

// This example writes a block to an export, and reads it back.
func Example() {
	address, stop := startServer()
	defer stop()

	c, err := client.Dial(address, "disk")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	block := make([]byte, 512)
	copy(block, "hello")
	if err := c.WriteAt(block, 0, true); err != nil {
		log.Fatal(err)
	}

	read := make([]byte, 512)
	if err := c.ReadAt(read, 0); err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s\n", read[:5])
	// Output: hello
}

// startServer stands for any NBD server, such as a gateway, nbdkit or qemu-nbd.
func startServer() (address string, stop func() error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := nbd.NewServer(oneDisk{memory.New(1<<20, 512)}, nbd.Options{})
	go server.Serve(listener)
	return listener.Addr().String(), server.Close
}

// oneDisk exports a device under the name "disk".
type oneDisk struct{ device target.Device }

func (oneDisk) List() []nbd.ExportInfo { return []nbd.ExportInfo{{Name: "disk"}} }

func (o oneDisk) Export(name string) (target.Device, nbd.ExportInfo, error) {
	if name != "disk" {
		return nil, nbd.ExportInfo{}, nbd.ErrUnknownExport
	}
	return o.device, nbd.ExportInfo{Name: name}, nil
}
