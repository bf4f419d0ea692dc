package virt

import "testing"

func TestParseURI(t *testing.T) {
	for uri, want := range map[string]Address{
		"qemu:///system":                     {Name: "qemu:///system"},
		"qemu:///session":                    {Name: "qemu:///session"},
		"qemu+unix:///system?socket=/a/sock": {Name: "qemu:///system", Socket: "/a/sock"},
		"":                                   {},
		"qemu+ssh://host.invalid/system":     {},
		"qemu://host.invalid/system":         {},
		"qemu:///embed?root=/a":              {},
		"qemu:///system?socket=relative":     {},
		"qemu:///system?name=lxc:///":        {},
		"xen:///system":                      {},
	} {
		got, err := ParseURI(uri)
		if got != want || (err != nil) != (want == Address{}) {
			t.Errorf("ParseURI(%q) = %+v, %v; want %+v", uri, got, err, want)
		}
	}
}
