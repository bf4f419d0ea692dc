package lint_test

import (
	"context"
	"fmt"
	"log"
	"net"

	admin "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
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

// Another program serves a device over NBD, and uses it.
func Example_nbd() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := nbd.NewServer(oneDisk{memory.New(1<<20, 512)}, nbd.Options{})
	go server.Serve(l)
	defer server.Close()

	c, err := nbdclient.Dial(l.Addr().String(), "disk")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	written, read := make([]byte, 512), make([]byte, 512)
	copy(written, "hello")
	if err := c.WriteAt(written, 0, true); err != nil {
		log.Fatal(err)
	}
	if err := c.ReadAt(read, 0); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", read[:5])
	// Output: hello
}

// Another program lists the volumes of a daemon on its machine. It needs that daemon, so it is compiled and not run.
func Example_admin() {
	c, err := admin.New(admin.Options{Data: "/var/lib/weir/up"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	status, err := c.Status(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for _, v := range status.Volumes {
		fmt.Println(v.Name, v.Size)
	}
}
