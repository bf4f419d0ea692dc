package export

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// FormatOf returns the format for a file whose format was not stated. It refuses a name that promises a format which Weir does not write.
func FormatOf(file string) (string, error) {
	switch extension := strings.ToLower(filepath.Ext(file)); extension {
	case ".qcow2":
		return "qcow2", nil
	case ".qcow", ".qed", ".vdi", ".vhd", ".vhdx", ".vmdk":
		return "", api.Advise(fmt.Errorf("%w: Weir writes raw and qcow2 images, and no %s files", api.ErrInvalid, extension),
			"export a raw image and convert it with qemu-img; for a raw image with this name, add --format raw")
	}
	return "raw", nil
}
