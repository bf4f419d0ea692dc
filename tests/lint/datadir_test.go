package lint

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestDataWrites(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil {
			continue
		}
		for _, msg := range CheckDataWrites(f) {
			t.Error(msg)
		}
	}

	for _, c := range []struct {
		path, code string
		want       int
	}{
		{"appliance/gateway/access/f.go", `os.WriteFile(p, b, 0)`, 1},
		{"appliance/gateway/access/f.go", `save(durable.Replace)`, 1},
		{"appliance/gateway/access/f.go", `open(vfs.OS{}, durable.Files{})`, 2},
		{"appliance/gateway/access/f.go", `os.OpenFile(p, os.O_RDWR, 0)`, 1},
		{"appliance/gateway/access/f.go", `os.OpenFile(p, os.O_RDONLY|os.O_CREATE, 0)`, 1},
		{"appliance/gateway/access/f.go", `os.OpenFile(p, os.O_RDONLY|unix.O_EXCL, 0)`, 0},
		{"appliance/gateway/access/f.go", `files.Replace(p, b)`, 0},
		{"appliance/machine/machinedef/f.go", `os.Remove(p)`, 1},
		{"appliance/image/slots/f.go", `os.Remove(p)`, 0},
		{"appliance/gateway/access/f_test.go", `os.Remove(p)`, 0},
		{"raftstore/f.go", `os.Remove(p)`, 0},
	} {
		parsed, err := parser.ParseFile(token.NewFileSet(), "f.go", "package p\nfunc f() { "+c.code+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := CheckDataWrites(&File{Path: c.path, Go: parsed}); len(got) != c.want {
			t.Errorf("%s in %s: %q, want %d messages", c.code, c.path, got, c.want)
		}
	}
}
