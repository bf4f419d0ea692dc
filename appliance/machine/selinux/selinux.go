package selinux

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// ImageType is the type of the files and directories to which QEMU may write.
	ImageType = "svirt_image_t"

	socketContext = "system_u:object_r:svirt_socket_t:s0"
)

// Enabled reports whether SELinux is enforcing or permissive.
func Enabled() bool {
	_, err := os.Stat("/sys/fs/selinux/enforce")
	return err == nil
}

// HasImageType reports whether a file exists and has ImageType.
func HasImageType(path string) bool {
	label := make([]byte, 1024)
	n, err := unix.Getxattr(path, "security.selinux", label)
	return err == nil && strings.Contains(string(label[:n]), ":"+ImageType+":")
}

// Listen opens a Unix socket. In a directory with ImageType, QEMU may connect to it. For that,
// SELinux checks the label of the socket itself as well as that of its file, and by default a
// socket has the label of its process.
func Listen(path string) (net.Listener, error) {
	if Enabled() && HasImageType(filepath.Dir(path)) {
		const attribute = "/proc/thread-self/attr/sockcreate"
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		// Another policy may lack the type. The socket still serves all other clients then, and
		// weir doctor tries it with QEMU.
		if os.WriteFile(attribute, []byte(socketContext), 0) == nil {
			defer func() { _ = os.WriteFile(attribute, []byte("\n"), 0) }() // this restores the default
		}
	}
	return net.Listen("unix", path)
}
