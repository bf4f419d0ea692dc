package diskid

import (
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt"
)

func fixture(t *testing.T) string {
	text, err := os.ReadFile("testdata/domain.xml")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestUpdate(t *testing.T) {
	const a, b, c = "aaaaaaaaaaaa", "bbbbbbbbbbbb", "cccccccccccc"
	domain, _ := virt.ParseXML(fixture(t))
	record := Read(domain)
	if !strings.Contains(fixture(t), record.Metadata().String()) {
		t.Fatalf("the record is written as %s", record.Metadata())
	}
	for content, want := range map[string]string{
		"<target dev='vdb'/><source file='/vm/top'/>":                                 a,
		"<target dev='vda'/><source file='/vm/base'/>":                                a,
		"<target dev='vda'/><source file='/moved'/>":                                  a,
		"<target dev='vdc'/><source file='/moved'/>":                                  Derive("/moved"),
		"<target dev='vda'/><source file='/other'/>":                                  Derive("/other"),
		"<source file='/new'/><backingStore><source file='/vm/top'/></backingStore>":  a,
		"<source file='/new'/><backingStore><source file='/vm/base'/></backingStore>": Derive("/new"),
		"<target dev='vda'/><source protocol='rbd' name='vms/data'/>":                 b,
		"<target dev='vda'/><source file='/moved'/><serial>data</serial>":             b,
		"<target dev='vdb'/><source file='/other'/><serial>data</serial>":             Derive("/other"),
		"<target dev='vda'/><source pool='default' volume='old'/>":                    c,
	} {
		x, _ := virt.ParseXML("<disk>" + content + "</disk>")
		got := record.Update([]Disk{Describe(x)}, func(_, to string) bool { return to == "/moved" })
		if got[0].ID != want || got[0].Decrypted != (want == b) || !got.Has(a) || !got.Has(b) || !got.Has(c) {
			t.Errorf("%s: got %v, want the ID %s", content, got, want)
		}
	}
}

func TestDamagedRecordStillGivesValidIDs(t *testing.T) {
	text, twin := fixture(t), Disk{Sources: []string{"/vm/top"}}
	for i := range text {
		domain, _ := virt.ParseXML(text[:i] + "x" + text[i+1:])
		got := Read(domain).Update([]Disk{twin, twin}, func(_, _ string) bool { return false })
		if !Valid(got[0].ID) || !Valid(got[1].ID) || got[0].ID == got[1].ID {
			t.Fatalf("with damage at byte %d: %v", i, got)
		}
	}
}
