package diskid

import (
	"cmp"
	"encoding/base32"
	"encoding/json"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// The names of the record in a domain's metadata.
const (
	Namespace = "https://github.com/weirstor/weir/disks"
	Prefix    = "weirdisks"
	element   = "disk-identities"
)

// Disk is a disk as it was last seen.
type Disk struct {
	ID      string   `json:"id"`
	Name    string   `json:"name,omitempty"` // such as vda; empty once the disk is detached
	Serial  string   `json:"serial,omitempty"`
	Sources []string `json:"sources"` // the active image, followed by its backing images
	// SourcesCopy encodes Sources so that a search and replace in the definition does not change
	// it. It takes precedence, because such an edit would otherwise give the disk's ID to another
	// image.
	SourcesCopy string `json:"sources_copy,omitempty"`
	// CopiedAs is the name under which rounds last copied the disk.
	CopiedAs string `json:"copied_as,omitempty"`
	// Decrypted marks the unencrypted copy of a disk that is encrypted at the machine's home.
	Decrypted bool `json:"decrypted,omitempty"`
}

// sourcesEncoding has no lowercase letters and no punctuation, so a pattern for a path is unlikely
// to match its output.
var sourcesEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// SetSources replaces the sources of a disk, and their copy.
func (d *Disk) SetSources(sources []string) {
	text := strings.Join(sources, "\x00")
	d.Sources = sources
	d.SourcesCopy = sourcesEncoding.EncodeToString([]byte(Derive(text) + text))
}

// decodeSources returns nil if the copy is damaged.
func decodeSources(encoded string) []string {
	decoded, err := sourcesEncoding.DecodeString(encoded)
	if err != nil || len(decoded) < idDigits {
		return nil
	}
	sum, text := string(decoded[:idDigits]), string(decoded[idDigits:])
	if sum != Derive(text) {
		return nil
	}
	return strings.Split(text, "\x00")
}

// Record lists the disks of a domain, followed by those that it had earlier.
type Record []Disk

// Elements returns the elements <disk> of a domain, without removable drives.
func Elements(domain *virt.Node) []*virt.Node {
	return slices.DeleteFunc(domain.All("devices", "disk"), func(x *virt.Node) bool { return x.Attr("device") == "cdrom" || x.Attr("device") == "floppy" })
}

// Describe returns the disk of an element, without an ID.
func Describe(x *virt.Node) Disk {
	d := Disk{
		Name:    x.Find("target").Attr("dev"),
		Serial:  cmp.Or(x.Find("serial").Content(), x.Find("wwn").Content()),
		Sources: []string{Source(x)},
	}
	for b := x.Find("backingStore"); Source(b) != ""; b = b.Find("backingStore") {
		d.Sources = append(d.Sources, Source(b))
	}
	return d
}

// Source names the storage of an element <disk> or <backingStore>. For a file or a device, that is
// its path. It returns "" for a kind of storage that has no name.
func Source(x *virt.Node) string {
	s := x.Find("source")
	switch host, protocol := s.Find("host"), s.Attr("protocol"); {
	case s.Attr("volume") != "":
		return "pool:" + s.Attr("pool") + "/" + s.Attr("volume")
	case protocol == "nbd": // the names of exports are often equal or empty
		return "nbd:" + cmp.Or(host.Attr("socket"), host.Attr("name")+":"+host.Attr("port")) + "/" + s.Attr("name")
	case protocol != "":
		return protocol + ":" + s.Attr("name")
	}
	return cmp.Or(s.Attr("file"), s.Attr("dev"))
}

// find returns the element of the record, or nil. A program that rewrites the definition may change
// its prefix.
func find(domain *virt.Node) *virt.Node {
	for _, metadata := range domain.All("metadata") {
		for _, x := range metadata.Children {
			if strings.HasSuffix(x.Name, ":"+element) {
				return x
			}
		}
	}
	return nil
}

// Read returns the record of a domain. A damaged record counts as empty.
func Read(domain *virt.Node) (r Record) {
	if json.Unmarshal([]byte(find(domain).Content()), &r) != nil {
		return nil
	}

	for i, d := range r {
		if d.SourcesCopy != "" {
			r[i].Sources = decodeSources(d.SourcesCopy)
		}
		if !Valid(d.ID) || len(r[i].Sources) == 0 {
			return nil
		}
	}

	return r
}

// Element returns the record without a namespace, as virDomainSetMetadata expects it.
func (r Record) Element() *virt.Node {
	text, _ := json.Marshal(r) // it has only strings and booleans
	return &virt.Node{Name: element, Children: []*virt.Node{{Text: string(text)}}}
}

// Metadata returns the record as a child of <metadata>.
func (r Record) Metadata() *virt.Node {
	x := r.Element()
	x.Name = Prefix + ":" + element
	x.Set("xmlns:"+Prefix, Namespace)
	return x
}

// Write replaces the record in a definition.
func (r Record) Write(domain *virt.Node) {
	if old := find(domain); old != nil {
		*old = *r.Metadata()
	} else {
		domain.Ensure("metadata").Add(r.Metadata())
	}
}
