package vmtest

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The registers of the PIIX3 IDE controller's first channel (ATA/ATAPI-6 and Intel's bus master
// specification).
const (
	portCount, portLBA, portDevice, portCommand = 0x1f2, 0x1f3, 0x1f6, 0x1f7
	portDMACommand, portDMAStatus, portDMATable = 0xc000, 0xc002, 0xc004

	registerCommand, registerBusMaster = 0x04, 0x20
	enableIOAndDMA                     = 0b101

	commandWriteDMAExt = 0x35
	statusError        = 1 << 0
	dmaError, dmaDone  = 1 << 1, 1 << 2

	tableAddress, bufferAddress = 0x1000, 0x100000
	sectorBytes, transferMax    = 512, 64 << 10
)

// controller drives the IDE controller. It runs one write at a time.
type controller struct {
	mu      sync.Mutex
	conn    net.Conn
	replies *bufio.Scanner
	longest time.Duration
}

// dial connects to a QEMU that has just started.
func (c *controller) dial(socket string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	c.close()
	c.conn, c.replies = conn, bufio.NewScanner(conn)
	return c.enable()
}

func (c *controller) close() {
	if c.conn != nil {
		c.conn.Close()
	}
}

// selectRegister addresses a configuration register of PCI function 00:01.1.
const selectRegister = "outl 0xcf8 0x800009%02x\n"

// enable maps the bus master registers, and enables I/O and DMA.
func (c *controller) enable() error {
	const set = selectRegister + "outl 0xcfc %d\n"
	_, err := c.run(fmt.Sprintf(set+set, registerBusMaster, portDMACommand, registerCommand, enableIOAndDMA))
	return err
}

func (c *controller) enabled() (bool, error) {
	command, err := c.run(fmt.Sprintf(selectRegister+"inw 0xcfc\n", registerCommand))
	return command&enableIOAndDMA != 0, err
}

// run sends lines of qtest commands, and returns the value of the last one.
func (c *controller) run(script string) (value uint64, err error) {
	if _, err := io.WriteString(c.conn, script); err != nil {
		return 0, err
	}

	for range strings.Count(script, "\n") {
		if !c.replies.Scan() {
			return 0, io.ErrUnexpectedEOF
		}
		text, ok := strings.CutPrefix(c.replies.Text(), "OK")
		if !ok {
			return 0, fmt.Errorf("qtest replied %q", text)
		}
		value, _ = strconv.ParseUint(strings.TrimSpace(text), 0, 64) // most replies have none
	}

	return value, nil
}

func (c *controller) write(unit int, p []byte, off int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	var script strings.Builder
	out := func(port int, value int64) { fmt.Fprintf(&script, "outb %d %d\n", port, byte(value)) }
	fmt.Fprintf(&script, "b64write %d %d %s\n", bufferAddress, len(p), base64.StdEncoding.EncodeToString(p))
	fmt.Fprintf(&script, "writeq %d %d\n", tableAddress, 1<<63|uint64(len(p)%transferMax)<<32|bufferAddress)
	out(portDMACommand, 0)
	out(portDMAStatus, dmaError|dmaDone)
	fmt.Fprintf(&script, "outl %d %d\n", portDMATable, tableAddress)
	out(portDevice, 0x40|int64(unit)<<4)
	out(portCount, 0)
	out(portCount, int64(len(p)/sectorBytes))

	for i := range 3 {
		out(portLBA+i, off/sectorBytes>>(24+8*i))
		out(portLBA+i, off/sectorBytes>>(8*i))
	}

	out(portCommand, commandWriteDMAExt)
	out(portDMACommand, 1)
	began := time.Now()

	status, err := c.run(script.String())
	for err == nil && status&dmaDone == 0 {
		time.Sleep(100 * time.Microsecond)
		status, err = c.run(fmt.Sprintf("inb %d\n", portDMAStatus))
	}

	c.longest = max(c.longest, time.Since(began))
	if err == nil {
		status, err = c.run(fmt.Sprintf("inb %d\n", portCommand))
	}
	if err == nil && status&statusError != 0 {
		err = fmt.Errorf("the guest got an I/O error for %d bytes at %d of disk %d", len(p), off, unit)
	}
	return err
}

// ideDisk is the io.WriterAt of one unit.
type ideDisk struct {
	vm   *VM
	unit int
}

func (d ideDisk) WriteAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, transferMax) {
		if err := d.vm.controller.write(d.unit, part, off+int64(n)); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
