package export

import (
	"path/filepath"
	"strings"
)

// FormatOf returns the format for a file whose format was not stated. misleading reports that its
// name suggests a format which Weir does not write.
func FormatOf(file string) (format string, misleading bool) {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".qcow2":
		return "qcow2", false
	case ".qcow", ".qed", ".vdi", ".vhd", ".vhdx", ".vmdk":
		return "raw", true
	}
	return "raw", false
}
