package platform

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
)

// The names under which the parts are copied like disks, and excluded.
const (
	TPMName  = "tpm"
	CodeName = "uefi"
)

// VolumeBytesMax limits the volume of a part. QEMU maps no more flash memory than this.
const VolumeBytesMax = 16 << 20

// Host is the directory in which a libvirt daemon keeps its state.
type Host string

// System is the Host of qemu:///system.
const System Host = "/var/lib/libvirt"

var masterKey = regexp.MustCompile(`(/[^"=]*)/lib/domain-[^/]*/master-key\.aes`)

// Locate returns the Host of a daemon. That of a session depends on the daemon's environment, and
// only QEMU's command line reveals it.
func Locate(l *libvirt.Libvirt) (Host, error) {
	if uri, err := l.ConnectGetUri(); err != nil || uri == virt.SystemURI {
		return System, err
	}
	line, err := commandLine(l, "<name>weir</name><os><type arch='x86_64'>hvm</type></os>")
	found := masterKey.FindStringSubmatch(line)
	if found == nil {
		return "", cmp.Or(err, errors.New("the directory of the libvirt session is unknown"))
	}
	return Host(found[1]), nil
}

// commandLine returns the command with which libvirt would start a domain that has the given
// elements. It creates nothing.
func commandLine(l *libvirt.Libvirt, elements string) (string, error) {
	return l.ConnectDomainXMLToNative("qemu-argv", "<domain type='qemu'><memory unit='MiB'>64</memory>"+elements+"</domain>", 0)
}

// capabilities returns what the host offers to a domain, or nil.
func capabilities(l *libvirt.Libvirt) *virt.Node {
	text, _ := l.ConnectGetDomainCapabilities(nil, libvirt.OptString{"x86_64"}, libvirt.OptString{"q35"}, nil, 0)
	root, _ := virt.ParseXML(text)
	return root
}

// TPMDir returns the directory with the TPMs of all domains.
func (h Host) TPMDir() string { return filepath.Join(string(h), "swtpm") }

// CodeDir returns the directory for firmware. The AppArmor and SELinux policies of libvirt let QEMU
// read from it.
func (h Host) CodeDir() string { return filepath.Join(string(h), "boot") }

// CheckWritable returns an error unless this process can create files in dir, which need not exist
// yet.
func CheckWritable(dir string) error {
	err := unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK, unix.AT_EACCESS)
	if errors.Is(err, os.ErrNotExist) {
		return CheckWritable(filepath.Dir(dir))
	} else if err != nil {
		return fmt.Errorf("%s is not writable: %w", dir, err)
	}
	return nil
}

// writeFile durably replaces a file, and creates its directories. QEMU and swtpm run as other
// users, so the umask must not apply.
func writeFile(path string, mode os.FileMode, content []byte) error {
	if err := virt.CreateDirectory(filepath.Dir(path)); err != nil {
		return err
	}
	return durable.ReplaceWith(path, mode, func(w io.Writer) error {
		_, err := w.Write(content)
		if err != nil {
			return err
		}
		return w.(*os.File).Chmod(mode)
	})
}

// readFile reads a regular file of at most limit bytes.
func readFile(path string, limit int64) ([]byte, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() || info.Size() > limit {
		return nil, fmt.Errorf("%s is not a file of at most %d bytes", path, limit)
	}
	return os.ReadFile(path)
}
