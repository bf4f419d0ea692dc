package certs

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
)

// issuedFolder, in that of an authority, has copies of the certificates that were issued there by hand. The cluster node that
// runs on the folder vouches for them, which a machine that has left with the same key can not.
const issuedFolder = "issued"

// NoteIssued keeps a copy of the certificate in folder dir with the authority in folder ca. It is public, and readable for all
// who get into ca: root may issue for a daemon that runs as another user.
func NoteIssued(ca, dir string) error {
	cert, err := readCert(filepath.Join(dir, certFile))
	if err != nil {
		return err
	}
	folder := filepath.Join(ca, issuedFolder)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	path := filepath.Join(folder, fmt.Sprintf("%.8x.crt", sha256.Sum256(cert.RawSubjectPublicKeyInfo)))
	if err := writeCert(path, cert); err != nil {
		return err
	}
	if err := os.Chmod(path, 0o644); err != nil {
		return err
	}
	return os.Chmod(folder, 0o755)
}

// Issued returns what NoteIssued has kept in ca, as far as it can be read.
func Issued(ca string) (list []*x509.Certificate) {
	files, _ := os.ReadDir(filepath.Join(ca, issuedFolder)) // most authorities have none
	for _, f := range files {
		if cert, err := readCert(filepath.Join(ca, issuedFolder, f.Name())); err == nil {
			list = append(list, cert)
		}
	}
	return list
}
