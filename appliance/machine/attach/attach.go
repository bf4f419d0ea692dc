package attach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/nbd/client"
)

// ErrArgument means that an option or argument is invalid.
var ErrArgument = errors.New("cannot be attached in this way")

// ErrTLS means that the NBD server requires TLS, which the kernel's client does not support.
var ErrTLS = client.ErrTLSRequired

// ErrBusy means that a device is in use on this host.
var ErrBusy = errors.New("the device is in use")

// Options specify the export to attach and how to connect to it.
type Options struct {
	Network, Address string // of the NBD server: "tcp" or "unix"
	Export           string // VOLUME or VOLUME@POINT
	Device           string // /dev/nbdN, or "auto" for one that is free

	Connections int           // 1 to 16; a server without multi-connection support gets one
	Timeout     time.Duration // until a request is retried on another connection; whole seconds
	Reconnect   time.Duration // how long requests wait for a connection before failing; whole seconds
}

// ConnectionsMax bounds Options.Connections.
const ConnectionsMax = 16

const (
	handshakeTimeout   = 30 * time.Second // includes opening the connection
	forcedFlushTimeout = 10 * time.Second // how long a forced Detach waits for a server that may be unreachable
)

// Device describes a volume that is attached as a block device.
type Device struct {
	Path        string `json:"device"`
	Size        int64  `json:"size"`
	ReadOnly    bool   `json:"read_only"`
	Connections int    `json:"connections"`
}

func (o *Options) check() (index int, err error) {
	if o.Connections < 1 || o.Connections > ConnectionsMax {
		return 0, fmt.Errorf("%w: %d connections, want 1 to %d", ErrArgument, o.Connections, ConnectionsMax)
	}

	for _, d := range []time.Duration{o.Timeout, o.Reconnect} {
		if d < 0 || d%time.Second != 0 {
			return 0, fmt.Errorf("%w: %v is not a number of seconds", ErrArgument, d)
		}
	}

	if o.Device == "auto" {
		return -1, nil
	}
	return Index(o.Device)
}

// isPoint reports whether the export is a recovery point or a clone.
func (o *Options) isPoint() bool { return strings.Contains(o.Export, "@") }

// Index returns N of /dev/nbdN, or of a symbolic link to that device.
func Index(device string) (int, error) {
	if target, err := filepath.EvalSymlinks(device); err == nil {
		device = target
	}
	digits, ok := strings.CutPrefix(filepath.Clean(device), "/dev/nbd")
	n, err := strconv.ParseUint(digits, 10, 16)
	if !ok || err != nil {
		return 0, fmt.Errorf("%w: device %q is not /dev/nbdN", ErrArgument, device)
	}
	return int(n), nil
}

func path(index int) string { return "/dev/nbd" + strconv.Itoa(index) }

// Attach attaches an export as a block device. The device remains until Detach, even after this
// process exits.
func Attach(ctx context.Context, opt Options) (Device, error) {
	index, err := opt.check()
	if err != nil {
		return Device{}, err
	}

	k, err := openKernel()
	if err != nil {
		return Device{}, err
	}
	defer k.close()

	sockets, info, err := opt.dial(ctx)
	if err != nil {
		return Device{}, err
	}
	defer closeFiles(sockets)

	d, err := opt.create(k, index, sockets, info)
	if err != nil {
		return Device{}, err
	}
	return d.Device, nil
}

// create makes a block device on sockets. If index is negative, the kernel chooses a free one.
func (o *Options) create(k *kernel, index int, sockets []*os.File, info client.Info) (*attached, error) {
	content := contentOf(info)
	d := device{
		index:       index,
		size:        info.Size,
		blockSize:   blockSize(info),
		serverFlags: info.Flags,
		timeout:     o.Timeout,
		deadConn:    o.Reconnect,
		backend:     o.backend(content, len(sockets)),
	}

	index, err := k.connect(d, sockets)
	if errors.Is(err, unix.EBUSY) {
		err = fmt.Errorf("%w: %s: %w", ErrBusy, o.Device, err)
	}
	if err != nil {
		return nil, fmt.Errorf("make a block device: %w", err)
	}

	created := Device{Path: path(index), Size: info.Size, ReadOnly: isReadOnly(info), Connections: len(sockets)}
	return &attached{Device: created, index: index, blockSize: d.blockSize, content: content, backend: d.backend}, nil
}

// Link makes name a symbolic link to the device. It replaces an earlier link, but no other file.
func (d Device) Link(name string) error {
	if info, err := os.Lstat(name); err == nil && info.Mode()&os.ModeSymlink != 0 {
		if err := os.Remove(name); err != nil {
			return err
		}
	}
	return os.Symlink(d.Path, name)
}

func isReadOnly(info client.Info) bool { return info.Flags&client.FlagReadOnly != 0 }

// blockSize returns the device's sector size: the server's minimum block size, clamped to between
// 512 and 4096 bytes.
func blockSize(info client.Info) int { return int(min(max(info.BlockMin, 512), 4096)) }

// dial opens o.Connections connections, or one if the server does not support several.
func (o *Options) dial(ctx context.Context) (sockets []*os.File, info client.Info, err error) {
	for n := 1; len(sockets) < n; {
		f, next, err := o.dialOne(ctx)
		if err != nil {
			closeFiles(sockets)
			return nil, info, err
		}

		sockets = append(sockets, f)
		if len(sockets) > 1 && next != info {
			closeFiles(sockets)
			return nil, info, fmt.Errorf("export %s has changed while it was being attached", o.Export)
		}

		info = next
		if info.Flags&client.FlagMultiConn != 0 {
			n = o.Connections
		}
	}

	return sockets, info, nil
}

// query returns the export's properties without attaching it.
func (o *Options) query(ctx context.Context) (client.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return client.Query(ctx, o.Network, o.Address, o.Export)
}

func (o *Options) dialOne(ctx context.Context) (*os.File, client.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	conn, info, err := client.Handshake(ctx, o.Network, o.Address, o.Export)
	if err != nil {
		return nil, info, err
	}
	defer conn.Close() // File duplicates the descriptor

	f, ok := conn.(interface{ File() (*os.File, error) })
	if !ok {
		return nil, info, fmt.Errorf("%w: a %T has no descriptor", ErrArgument, conn)
	}

	file, err := f.File()
	return file, info, err
}

func closeFiles(list []*os.File) {
	for _, f := range list {
		_ = f.Close()
	}
}

// Detach flushes a device to stable storage and disconnects it. If the device is mounted or
// otherwise opened exclusively, Detach returns ErrBusy, unless force is set.
func Detach(device string, force bool) error {
	index, err := Index(device)
	if err != nil {
		return err
	}

	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()

	if force {
		// The flush ends with an error once the device is disconnected.
		flushed := make(chan struct{})
		go func() {
			defer close(flushed)
			_ = writeBack(path(index))
		}()
		select {
		case <-flushed:
		case <-time.After(forcedFlushTimeout):
		}
	} else if err := writeBack(path(index)); err != nil {
		return err
	}

	err = k.disconnect(index)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%w: nothing is attached at %s: %w", os.ErrNotExist, path(index), err)
	}
	return err
}

// DetachWhenUnused has the kernel detach a device as soon as it is neither mounted nor open, which
// may be at once. Stay cancels that when it takes the device over.
func DetachWhenUnused(device string) error {
	index, err := Index(device)
	if err != nil {
		return err
	}

	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()

	f, err := os.Open(path(index)) // the kernel flushes and detaches the device at the last close, which may be this one
	if err != nil {
		return err
	}
	defer f.Close()

	d := &attached{index: index}
	d.backend, _ = readAttribute(index, "backend") // absent if the device has none
	if d.isDetached() {
		return fmt.Errorf("%w: nothing is attached at %s", os.ErrNotExist, path(index))
	}
	return k.disconnectOnClose(d)
}

// writeBack flushes the device's page cache.
func writeBack(device string) error {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("%w: %s: %w", ErrBusy, device, err)
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Network splits the address of an NBD server, HOST:PORT or unix:/PATH.
func Network(addr string) (network, address string, err error) {
	if p, ok := strings.CutPrefix(addr, "unix:"); ok {
		return "unix", p, nil
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return "", "", fmt.Errorf("%w: address %q is neither HOST:PORT nor unix:/PATH: %w", ErrArgument, addr, err)
	}
	return "tcp", addr, nil
}
