package bucket

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// ErrAddress means that the configured bucket address is invalid.
var ErrAddress = errors.New("not the address of a bucket")

// Address is the location of a bucket.
type Address struct {
	Host   string // HOST or HOST:PORT
	TLS    bool
	Bucket string
	Prefix string // prefix of all object names; may be empty, and has no leading or trailing slash
}

var bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)

// ParseAddress parses http[s]://HOST[:PORT]/BUCKET[/PREFIX]. It rejects an address that contains
// credentials.
func ParseAddress(s string) (Address, error) {
	u, err := url.Parse(s)
	if err != nil {
		return Address{}, fmt.Errorf("%w: it does not parse as a URL", ErrAddress) // err would quote the address, which may contain secrets
	}

	name, prefix, _ := strings.Cut(strings.Trim(u.Path, "/"), "/")
	a := Address{Host: u.Host, TLS: u.Scheme == "https", Bucket: name, Prefix: prefix}
	switch {
	case u.User != nil:
		return a, fmt.Errorf("%w: keys are given by the environment or a file, not in the address", ErrAddress)
	case u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return a, fmt.Errorf("%w: %q, want http://HOST:PORT/BUCKET or https://HOST/BUCKET", ErrAddress, s)
	case u.RawQuery != "" || u.Fragment != "":
		return a, fmt.Errorf("%w: %s://%s%s has something after it", ErrAddress, u.Scheme, u.Host, u.Path)
	case !bucketName.MatchString(name):
		return a, fmt.Errorf("%w: %q is not the name of a bucket: 3 to 63 of a-z, 0-9, dot and dash", ErrAddress, name)
	}

	return a, nil
}

// Region returns the region in an Amazon host name, such as s3.eu-central-1.amazonaws.com, or ""
// for any other host.
func (a Address) Region() string { return s3utils.GetRegionFromURL(url.URL{Host: a.Host}) }

// String formats the address as ParseAddress expects it.
func (a Address) String() string {
	scheme := "http"
	if a.TLS {
		scheme = "https"
	}
	s := scheme + "://" + a.Host + "/" + a.Bucket
	if a.Prefix != "" {
		s += "/" + a.Prefix
	}
	return s
}
