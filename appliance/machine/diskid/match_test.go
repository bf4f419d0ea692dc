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

func TestSearchAndReplaceLeavesTheRecordAlone(t *testing.T) {
	domain, _ := virt.ParseXML("<domain><devices><disk><target dev='vdb'/><source file='/vm/data'/></disk></devices></domain>")
	identify := func(domain *virt.Node, moved bool) Record {
		return Read(domain).Update([]Disk{Describe(Elements(domain)[0])}, func(_, _ string) bool { return moved })
	}

	before := identify(domain, false)
	before.Write(domain)
	edited, _ := virt.ParseXML(strings.ReplaceAll(domain.String(), "/vm/data", "/vm/archive"))
	if got := identify(edited, true); len(got) != 1 || got[0].ID != before[0].ID {
		t.Errorf("an image that was moved has the record %v", got)
	}
	if got := identify(edited, false); len(got) != 2 || got[0].ID == before[0].ID || got[1].Sources[0] != "/vm/data" {
		t.Errorf("another image has the record %v", got)
	}
}

func TestStoredCopyOfSources(t *testing.T) {
	text, _ := os.ReadFile("testdata/edited-0.7.0.xml")
	domain, _ := virt.ParseXML(string(text))
	if r := Read(domain); len(r) != 1 || strings.Join(r[0].Sources, " ") != "/vm/top /vm/base" {
		t.Fatalf("the record is %v", r)
	}
	encoded := Read(domain)[0].SourcesCopy
	for i := range encoded {
		if damaged := encoded[:i] + encoded[i+1:]; decodeSources(damaged) != nil {
			t.Errorf("%s is accepted", damaged)
		}
	}
}
