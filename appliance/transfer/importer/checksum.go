package importer

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"sync"
)

const (
	checksumFileMax = 1 << 20 // bytes in a file that is read as a list of checksums
	checksumsMax    = 2 << 20 // bytes of the checksums of one archive, which are kept in memory
)

var (
	// checksumFile matches the names of OVF manifests and of the files that sha256sum and its
	// relatives write.
	checksumFile = regexp.MustCompile(`(?i)\.mf$|(^|[./])(md5|sha\d+|check)(sums?)?(\.txt)?$`)
	// taggedLine matches "SHA256(name)= digest", and plainLine matches "digest  name".
	taggedLine = regexp.MustCompile(`^((?i:MD5|SHA[\w-]+)) *\((.+)\) *= *(\S*)$`)
	plainLine  = regexp.MustCompile(`^([[:xdigit:]]{32,128})(?:\s+\*?(.+))?$`)

	// hashes maps the length of a digest in bytes to its algorithm.
	hashes = map[int]func() hash.Hash{
		md5.Size:       md5.New,
		sha1.Size:      sha1.New,
		sha256.Size224: sha256.New224,
		sha256.Size:    sha256.New,
		sha512.Size384: sha512.New384,
		sha512.Size:    sha512.New,
	}
)

// checksum identifies one line of a checksum file.
type checksum struct{ file, digest, listedIn string }

// checksums holds the checksums that an archive lists. It outlasts a single pass over the archive,
// so that a disk is hashed only once, and so that a second pass can verify a checksum that is
// stored behind the disk. The zero value is ready for use.
type checksums struct {
	mu       sync.Mutex // The layers outside an xz stream are read by another goroutine.
	bytes    int
	verified map[checksum]bool
	disks    map[string]bool // the files that are imported, one for each nested archive
}

// collect reads a file of an archive if its name says that it lists checksums.
func (c *checksums) collect(name string, info fs.FileInfo, open func() (io.ReadCloser, error)) error {
	name = memberName(name)
	if !checksumFile.MatchString(name) || !info.Mode().IsRegular() || info.Size() > checksumFileMax {
		return nil
	}

	r, err := open()
	if err != nil {
		return err
	}
	defer r.Close()

	text, err := io.ReadAll(r)
	c.mu.Lock()
	defer c.mu.Unlock()

	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		line = strings.TrimSpace(line)
		if m := taggedLine.FindStringSubmatch(line); m != nil {
			c.add(m[2], m[3], name)
		} else if m := plainLine.FindStringSubmatch(line); m != nil && m[2] != "" {
			c.add(m[2], m[1], name)
		} else if m != nil { // disk.img.sha256 may hold only the digest.
			c.add(strings.TrimSuffix(path.Base(name), path.Ext(name)), m[1], name)
		}
		if c.bytes > checksumsMax {
			return errors.New("the archive lists too many checksums; unpack it first")
		}
	}

	return err
}

// add records a checksum. The name of the file is relative to the list. The caller holds c.mu.
func (c *checksums) add(file, digest, listedIn string) {
	if c.verified == nil {
		c.verified = map[checksum]bool{}
	}
	sum := checksum{memberName(path.Join(path.Dir(listedIn), file)), strings.ToLower(digest), listedIn}
	if _, known := c.verified[sum]; !known {
		c.verified[sum] = false
		c.bytes += len(sum.file) + len(sum.digest) + len(listedIn)
	}
}

// use records that the named file of an archive is imported.
func (c *checksums) use(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.disks == nil {
		c.disks = map[string]bool{}
	}
	c.disks[memberName(name)] = true
}

// pending reports whether an imported file has a checksum that is not verified yet.
func (c *checksums) pending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for sum, verified := range c.verified {
		if !verified && c.disks[sum.file] {
			return true
		}
	}
	return false
}

// verifying wraps the content of the named file. The result returns an error instead of io.EOF if a
// checksum does not match.
func (c *checksums) verifying(name string, r io.Reader) io.Reader {
	c.use(name)
	c.mu.Lock()
	defer c.mu.Unlock()

	byLength := map[int]hash.Hash{}
	v := &verifier{Reader: r, all: c, hashes: map[checksum]hash.Hash{}}
	for sum, verified := range c.verified {
		if verified || sum.file != memberName(name) {
			continue
		}
		n := len(sum.digest) / 2
		if byLength[n] == nil && hashes[n] != nil {
			byLength[n] = hashes[n]()
			v.Reader = io.TeeReader(v.Reader, byLength[n])
		}
		v.hashes[sum] = byLength[n]
	}

	return v
}

// verifier compares a file with its checksums when it reaches the end.
type verifier struct {
	io.Reader
	all    *checksums
	hashes map[checksum]hash.Hash // nil for a digest of unknown length
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.Reader.Read(p)
	if err != io.EOF {
		return n, err
	}

	v.all.mu.Lock()
	defer v.all.mu.Unlock()

	for sum, h := range v.hashes {
		if want, err := hex.DecodeString(sum.digest); err != nil || h == nil || !bytes.Equal(h.Sum(nil), want) {
			return n, fmt.Errorf("%s does not match its checksum in %s; the archive is damaged or was changed, so copy or download it again",
				sum.file, sum.listedIn)
		}
		v.all.verified[sum] = true
	}

	return n, io.EOF
}
