package target_test

import (
	"errors"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
)

// countingDevice adds a function to another device. A frontend would call it from many goroutines.
type countingDevice struct {
	target.Device
	flushes atomic.Int64
}

func (d *countingDevice) Flush() error {
	d.flushes.Add(1)
	return d.Device.Flush()
}

// A Device can wrap another one. The NBD server and the iSCSI target serve either.
func ExampleDevice() {
	device := &countingDevice{Device: memory.New(1<<20, 512)}
	if err := device.WriteAt([]byte("hello"), 4096, false); err != nil {
		log.Fatal(err)
	}
	if err := device.Flush(); err != nil {
		log.Fatal(err)
	}

	read := make([]byte, 5)
	if err := device.ReadAt(read, 4096); err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s after %d flush\n", read, device.flushes.Load())
	// Output: hello after 1 flush
}

// An implementation of Device checks each range first. The frontends report the error to the host.
func ExampleCheckRange() {
	const size = 1 << 20
	fmt.Println(target.CheckRange(0, size, size))
	fmt.Println(errors.Is(target.CheckRange(size-512, 1024, size), target.ErrOutOfRange))
	// Output:
	// <nil>
	// true
}
