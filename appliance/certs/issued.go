package certs

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
)

// issuedDir is the subdirectory of a CA's directory with copies of the certificates that were
// issued there manually. The node that uses this directory vouches for them. A node that has left
// the cluster cannot, although it has the same CA key.
const issuedDir = "issued"

// RecordIssued copies the certificate in dir to the CA's directory ca. The copy is not secret and
// is readable by everybody who can enter ca, because root may issue certificates for a daemon that
// runs as another user.
func RecordIssued(ca, dir string) error {
	cert, err := readCert(filepath.Join(dir, certFile))
	if err != nil {
		return err
	}

	folder := filepath.Join(ca, issuedDir)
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

// Issued returns the certificates that RecordIssued stored in ca. It skips unreadable files.
func Issued(ca string) (list []*x509.Certificate) {
	files, _ := os.ReadDir(filepath.Join(ca, issuedDir)) // the directory usually does not exist
	for _, f := range files {
		if cert, err := readCert(filepath.Join(ca, issuedDir, f.Name())); err == nil {
			list = append(list, cert)
		}
	}
	return list
}
