package diskid

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

const (
	idDigits    = 12
	detachedMax = 16 // detached disks in a record
)

// Valid reports whether id has the form of an ID.
func Valid(id string) bool { return len(id) == idDigits && strings.Trim(id, "0123456789abcdef") == "" }

// Derive returns the ID that belongs to a text.
func Derive(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:idDigits] }

// ByID returns the disk with an ID.
func (r Record) ByID(id string) (_ Disk, found bool) {
	if i := slices.IndexFunc(r, func(d Disk) bool { return d.ID == id }); i >= 0 {
		return r[i], true
	}
	return Disk{}, false
}

// Has reports whether a disk has or had the ID.
func (r Record) Has(id string) bool {
	_, found := r.ByID(id)
	return found
}

// Update returns the record of a domain that has the present disks, which come first and in their
// order. A disk that already has an ID keeps it. moved reports whether a disk that has kept its
// name or serial number, but has unrelated storage, is the same disk.
func (r Record) Update(present []Disk, moved func(from, to string) bool) Record {
	next := Record(slices.Clone(present))
	for _, same := range []func(was, is Disk) bool{ // the strongest evidence first
		func(was, is Disk) bool { return was.Sources[0] == is.Sources[0] },
		func(was, is Disk) bool { // an external snapshot was taken or merged
			return slices.Contains(is.Sources, was.Sources[0]) || slices.Contains(was.Sources, is.Sources[0])
		},
		func(was, is Disk) bool { // a serial number belongs to the definition, and stays when another image is put there
			return was.Serial != "" && was.Serial == is.Serial && moved(was.Sources[0], is.Sources[0])
		},
		func(was, is Disk) bool {
			return was.Name == is.Name && was.Serial == is.Serial && moved(was.Sources[0], is.Sources[0])
		},
	} {
		for i := range next {
			for _, was := range r {
				if next[i].ID == "" && same(was, next[i]) && !next.Has(was.ID) {
					next[i].ID = was.ID
				}
			}
		}
	}

	for i, d := range next {
		// A new ID is not random, so that a disk gets it again if the domain is redefined without
		// its metadata.
		for id := Derive(d.Sources[0]); next[i].ID == ""; id = Derive(id) {
			if !next.Has(id) && !r.Has(id) {
				next[i].ID = id
			}
		}
		was, _ := r.ByID(next[i].ID)
		next[i].CopiedAs, next[i].Decrypted = was.CopiedAs, was.Decrypted
	}

	for _, was := range r {
		if !next.Has(was.ID) && len(next) < len(present)+detachedMax {
			was.Name = ""
			next = append(next, was)
		}
	}

	for i, d := range next {
		next[i].SetSources(d.Sources)
	}

	return next
}
