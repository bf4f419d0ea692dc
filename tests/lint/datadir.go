package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// A pair of gateways mirrors the changes that go through the gateway's vfs.FS. Any other change to
// the data directory is lost in a takeover.

// gatewayCode lists the directories whose code may run in a gateway.
var gatewayCode = []string{"admin", "appliance", "classify", "intercept", "replicate", "target", "raftstore/clone"}

// directWrites lists, by package, the names that change files without the gateway's vfs.FS.
var directWrites = map[string][]string{
	"os": {"Chmod", "Chown", "Chtimes", "CopyFS", "Create", "CreateTemp", "Link", "Mkdir", "MkdirAll", "MkdirTemp", "OpenFile", "OpenRoot",
		"Remove", "RemoveAll", "Rename", "Symlink", "Truncate", "WriteFile"},
	"unix":    systemWrites,
	"syscall": systemWrites,
	"durable": {"Create", "Rename", "Replace", "ReplaceJSON", "ReplaceWith", "SyncOSDir"},
	"vfs":     {"OS"},
}

var systemWrites = []string{"Creat", "Link", "Linkat", "Mkdir", "Mkdirat", "Open", "Openat", "Openat2", "Rename", "Renameat", "Renameat2",
	"Rmdir", "Symlink", "Symlinkat", "Truncate", "Unlink", "Unlinkat"}

// directWriters lists, by reason, the files and directories that may use directWrites, except for
// gatewayServices.
var directWriters = map[string][]string{
	"implement the file system, or choose the default one": {
		"intercept/vfs", "intercept/durable", "intercept/mirror", "intercept/options.go", "raftstore/clone/set.go"},
	"only read or lock": {
		"intercept/imagesize.go", "intercept/restore.go", "appliance/gateway/volumes/writers.go", "replicate/continue.go"},
	"write the files that daemon.IsLocal names, or files outside the data directory": {
		"admin/runfile", "appliance/doctor", "appliance/transfer/importer", "appliance/pair", "appliance/protect/vm", "appliance/restore/vmrestore",
		"appliance/internal/daemon/adminport/port.go", "appliance/internal/daemon", "appliance/points/inspect/trace.go", "appliance/machine/qemunbd",
		"appliance/machine/platform", "appliance/machine/selinux", "appliance/machine/virt/directory.go", "appliance/seed",
		"appliance/gateway/access/witness.go"},
	"write only at a provider node": {
		"appliance/provider/node", "appliance/failback/failbackservice/recycle.go", "appliance/failback/failbackservice/changeddisks.go",
		"appliance/failover", "appliance/plans/planservice", "appliance/machine/hypervisor/trial.go"},
	"write only in weir up, or before a gateway starts": {
		"appliance/certs/enroll.go", "appliance/certs/files.go", "appliance/certs/issued.go", "appliance/backup", "appliance/image"},
	"run in other commands": {
		"appliance/machine/attach/attach.go",
		"admin/contexts", "appliance/transfer/export", "appliance/transfer/filetree", "appliance/lab", "appliance/protect/server", "appliance/setup"},
}

// gatewayServices run in a gateway, although they lie below a directory of directWriters.
var gatewayServices = []string{"appliance/failover/serving", "appliance/pair/pairservice", "appliance/protect/vm/vmservice",
	"appliance/seed/seedservice"}

// within reports whether path is one of the files, or lies below one of the directories, in list.
func within(path string, list []string) bool {
	return slices.ContainsFunc(list, func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") })
}

// CheckDataWrites returns a message for each place in f that could change a gateway's data
// directory without its vfs.FS.
func CheckDataWrites(f *File) (bad []string) {
	if f.TestCode() || !within(f.Path, gatewayCode) {
		return nil
	}

	for _, list := range directWriters {
		if within(f.Path, list) && !within(f.Path, gatewayServices) {
			return nil
		}
	}

	report := func(name string) {
		bad = append(bad, fmt.Sprintf("%s: %s bypasses the mirror of a pair: use the Files of daemon.Process, "+
			"or list the file in directWriters if it cannot change a gateway's mirrored files", f.Path, name))
	}

	ast.Inspect(f.Go, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			return qualifiedName(n.Fun) != "os.OpenFile" || !isReadOnly(n.Args[1])
		case *ast.CompositeLit:
			if qualifiedName(n.Type) == "durable.Files" {
				report("durable.Files{}")
			}
		case *ast.SelectorExpr:
			if pkg, name, _ := strings.Cut(qualifiedName(n), "."); slices.Contains(directWrites[pkg], name) {
				report(pkg + "." + name)
			}
		}

		return true
	})

	return bad
}

// qualifiedName returns e as text if it has the form a.b, and otherwise "".
func qualifiedName(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok {
			return pkg.Name + "." + s.Sel.Name
		}
	}
	return ""
}

// isReadOnly reports whether the flags of os.OpenFile name O_RDONLY, and nothing that creates or
// truncates.
func isReadOnly(flags ast.Expr) bool {
	text := types.ExprString(flags)
	return strings.Contains(text, "O_RDONLY") && !strings.Contains(text, "O_CREAT") && !strings.Contains(text, "O_TRUNC")
}
