package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/raftstore/disk"
)

func TestOnlyUnusedDisksAreOffered(t *testing.T) {
	dir := t.TempDir()
	device := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	adopted, link := device("adopted"), filepath.Join(dir, "by-id")
	if err := os.Symlink(adopted, link); err != nil {
		t.Fatal(err)
	}

	written := device("written")
	writer, err := os.OpenFile(written, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()

	for want, d := range map[string]disk.LocalDisk{
		"":                 {Device: device("free"), Name: "free"},
		"it is mounted":    {Device: device("system"), Name: "system", Use: "it is mounted"},
		"it is volume web": {Device: adopted, Name: "adopted"},
		"no serial number": {Device: device("unnamed")},
		"another program":  {Device: written, Name: "written"},
		"cannot open it":   {Device: filepath.Join(dir, "absent"), Name: "absent"},
	} {
		got := describeSources([]disk.LocalDisk{d}, map[string]string{link: "it is volume web", "": "it is volume empty"})[0].Refusal
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", d.Device, got, want)
		}
	}
}
