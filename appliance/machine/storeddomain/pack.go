package storeddomain

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
)

const (
	textBytesMax = 256 << 10
	depthMax     = 128        // printing an element takes time in proportion to its size and its depth
	withheld     = "withheld" // stands for the password of a display
	runMark      = "weir:run" // in the metadata of a domain that a recovery plan has defined
)

// Read returns the stored form of a domain's persistent definition, without its passwords.
func Read(l *libvirt.Libvirt, handle libvirt.Domain) (string, error) {
	read := func(flags libvirt.DomainXMLFlags) (*virt.Node, error) {
		text, err := l.DomainGetXMLDesc(handle, libvirt.DomainXMLInactive|flags)
		if err != nil {
			return nil, err
		}
		return virt.ParseXML(text)
	}

	domain, err := read(0)
	if err != nil {
		return "", err
	}

	if displays := domain.All("devices", "graphics"); len(displays) > 0 {
		secure, _ := read(libvirt.DomainXMLSecure) // if that is not permitted, any display may have a password
		for i, x := range displays {
			if all := secure.All("devices", "graphics"); len(all) != len(displays) || strings.Contains(all[i].String(), " passwd=") {
				x.Set("passwd", withheld)
			}
		}
	}

	return pack(domain), nil
}

func pack(domain *virt.Node) string {
	normalize(domain)
	return compress(domain.String())
}

func compress(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text) // a buffer cannot fail
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(b.Bytes())
}

// Unpack returns the domain in a stored form.
func Unpack(stored string) (*virt.Node, error) {
	r, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(stored)))
	var text []byte
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(r, textBytesMax))
	}
	if err != nil {
		return nil, fmt.Errorf("the stored domain is damaged: %w", err)
	}

	domain, err := virt.ParseXML(string(text))
	if err != nil || domain.Name != "domain" || len(domain.All("os", "type")) != 1 || len(domain.All("os")) != 1 || len(domain.All("devices")) != 1 || deeper(domain, depthMax) {
		return nil, errors.New("the stored domain is not a domain of libvirt")
	}

	normalize(domain)
	return domain, nil
}

func deeper(x *virt.Node, limit int) bool {
	return limit < 0 || slices.ContainsFunc(x.Children, func(c *virt.Node) bool { return deeper(c, limit-1) })
}

// normalize removes the indentation, the generation ID, and Weir's records about the images of one
// host.
func normalize(domain *virt.Node) {
	removeIndentation(domain)
	for _, id := range domain.All("genid") {
		id.Children = nil
	}
	for _, metadata := range domain.All("metadata") {
		metadata.Children = slices.DeleteFunc(metadata.Children, func(x *virt.Node) bool { return strings.HasPrefix(x.Name, "weir") && x.Name != runMark })
		if len(metadata.Elements()) == 0 {
			domain.Remove(metadata)
		}
	}
}

func removeIndentation(x *virt.Node) {
	if len(x.Elements()) > 0 && strings.TrimSpace(x.Content()) == "" {
		x.Children = x.Elements()
	}
	for _, child := range x.Children {
		removeIndentation(child)
	}
}

// OfStandby reports whether a recovery plan has defined the domain, which then has the disks and
// networks of the standby site.
func OfStandby(domain *virt.Node) bool { return domain.Find("metadata", runMark) != nil }

// NewPasswords gives a random password to each display that had one, and reports whether there is
// such a display.
func NewPasswords(domain *virt.Node) (changed bool) {
	const length = 8 // VNC allows no more
	for _, x := range domain.All("devices", "graphics") {
		if x.Attr("passwd") != "" {
			x.Set("passwd", rand.Text()[:length])
			changed = true
		}
	}
	return changed
}
