package guest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// processor is the model that QEMU emulates. It lacks AES, AVX and the fast string instructions,
// whose emulation is much slower than the plain code that replaces them.
const processor = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand"

// WithoutCX16 is the suffix of a processor model that removes the instruction CMPXCHG16B. The
// emulation of QEMU 7.2 can leave arbitrary bits in the flags after it. The memory allocator of
// Debian 13's kernel uses the instruction, and that kernel then crashes at random.
const WithoutCX16 = ",-cx16"

// ApplianceProcessor is the processor model for the appliance. Emulated vector and CRC instructions
// are slower than plain code.
const ApplianceProcessor = "qemu64,+popcnt,+rdrand" + WithoutCX16

// Config says how a guest runs.
type Config struct {
	// Script is run by busybox's shell with -e and -u, as root, with everything in tmpfs. It shall
	// print little: the serial port is slow.
	Script string
	// Files are copied into the guest: paths there, without a leading slash, by paths here.
	Files map[string]string
	// MemoryMiB is the guest's memory; 0 means 768.
	MemoryMiB int
	// Forward are ports of this machine, on 127.0.0.1, by the ports of the guest that they lead to.
	Forward map[int]int
	// Output, if not nil, receives the output of the script while it runs.
	Output io.Writer
	// Args are further arguments for QEMU.
	Args []string
}

// Run boots image, waits until the script has ended and returns its output. The error tells a
// script that failed from a guest that did not come to its end, and holds the kernel's last
// messages.
func (image *Image) Run(ctx context.Context, c Config) (string, error) {
	dir, err := os.MkdirTemp("", "weir-guest-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	initrd := filepath.Join(dir, "initrd")
	if err := image.withScript(initrd, c); err != nil {
		return "", err
	}

	console := filepath.Join(dir, "console")
	cmd := exec.CommandContext(ctx, "qemu-system-x86_64", image.machine(c, initrd, console, "/dev/stdout")...)
	var output, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &stderr

	if c.Output != nil {
		cmd.Stdout = io.MultiWriter(&output, c.Output)
	}

	runErr := cmd.Run()
	messages, _ := os.ReadFile(console)
	out, status, found := strings.Cut(strings.ReplaceAll(output.String(), "\r", ""), "\nguest exit ")
	switch {
	case !found:
		return out, fmt.Errorf("guest did not come to its end: %v %s\noutput:\n%s\nconsole:\n%s",
			runErr, stderr.String(), tail(out), tail(string(messages)))
	case strings.TrimSpace(status) != "0":
		return out, fmt.Errorf("script ended with status %s\noutput:\n%s\nconsole:\n%s",
			strings.TrimSpace(status), tail(out), tail(string(messages)))
	}

	return out, nil
}

// machine is what QEMU is called with; console and output take what the guest's two serial ports
// say.
func (image *Image) machine(c Config, initrd, console, output string) []string {
	if c.MemoryMiB == 0 {
		c.MemoryMiB = 768
	}
	return append([]string{
		"-accel", "tcg", "-cpu", processor, "-smp", "1", "-m", fmt.Sprint(c.MemoryMiB), "-display", "none", "-no-reboot",
		"-nodefaults", "-kernel", image.Kernel, "-initrd", initrd,
		// Without no_timer_check, the kernel panics if a busy host delivers the first timer
		// interrupts late.
		"-append", "console=ttyS0 quiet loglevel=4 panic=-1 no_timer_check rdinit=/init cryptomgr.notests mitigations=off init_on_alloc=0 noreplace-smp",
		"-serial", "file:" + console, "-serial", "file:" + output,
		"-netdev", network(c.Forward), "-device", "virtio-net-pci,netdev=n", "-device", "virtio-rng-pci",
	}, c.Args...)
}

// network describes the guest's network to QEMU.
func network(forward map[int]int) string {
	arg := "user,id=n"
	for inside, here := range forward {
		arg += fmt.Sprintf(",hostfwd=tcp:127.0.0.1:%d-:%d", here, inside)
	}
	return arg
}

// withScript writes the initramfs with the script and the files behind it; the kernel unpacks one
// archive after the other.
func (image *Image) withScript(path string, c Config) error {
	base, err := os.ReadFile(image.Initrd)
	if err != nil {
		return err
	}

	buf := bytes.NewBuffer(base)
	buf.Write(make([]byte, -buf.Len()&511))
	a := newArchive(buf)
	if err := a.file("script", 0o755, []byte(c.Script)); err != nil {
		return err
	}

	for to, from := range c.Files {
		data, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		if err := a.file(to, 0o755, data); err != nil {
			return err
		}
	}

	if err := a.close(); err != nil {
		return err
	}
	return os.WriteFile(path, buf.Bytes(), 0o644)
}

func tail(s string) string {
	const max = 4000
	if len(s) > max {
		return "…" + s[len(s)-max:]
	}
	return s
}
