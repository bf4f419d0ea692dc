package certs

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// RepairAuthority rewrites the missing or damaged copies of the authority's certificate from an
// intact one. It returns the paths of the repaired files as a list for a message, or "" if there is
// no damage or no good copy.
func (o Own) RepairAuthority() (repaired string, err error) {
	key, err := readKey(filepath.Join(o.Authority, caKeyFile))
	if err != nil {
		return "", nil // OpenAuthority reports it
	}

	var good *x509.Certificate
	var damaged []string
	for _, dir := range slices.Concat(o.Identities, []string{o.Authority}) {
		if _, err := os.Stat(dir); err != nil {
			continue // the identity has not been issued yet
		}
		path := filepath.Join(dir, caFile)
		if cert, err := readAuthority(path); err == nil && key.PublicKey.Equal(cert.PublicKey) {
			good = cert
		} else if err != nil && !errors.Is(err, os.ErrPermission) {
			damaged = append(damaged, path)
		}
	}

	if good == nil {
		return "", nil
	}

	for _, path := range damaged {
		if err := replaceCert(path, good.Raw); err != nil {
			return path, err
		}
	}

	return strings.Join(damaged, ", "), nil
}
