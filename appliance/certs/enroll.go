package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// membersFile lists the addresses of the cluster's members, one HOST:PORT per line.
const membersFile = "members"

// InitCluster sets up dir for the first node of a new cluster. It creates the CA, including its
// key, and the node's identity.
func InitCluster(dir, name string, now time.Time) (Identity, error) {
	return ReinitCluster(ident.ClusterID{UUID: ident.NewUUID()}, dir, name, now)
}

// ReinitCluster is InitCluster for a cluster that has lost its nodes and its authority.
func ReinitCluster(cluster ident.ClusterID, dir, name string, now time.Time) (Identity, error) {
	if !namePattern.MatchString(name) {
		return Identity{}, fmt.Errorf("%w: name %q: want 1 to 63 of a-z, 0-9, dot and dash, not at the ends", ErrIdentity, name)
	}
	a, err := NewAuthorityOf(cluster, dir, now)
	if err != nil {
		return Identity{}, err
	}
	return a.Issue(dir, Node, name, now)
}

// PrepareKey returns the private key in dir, and creates it if needed. It reuses an existing key,
// because a repeated certificate request must use the same key. It returns os.ErrExist if dir
// already contains a certificate.
func PrepareKey(dir string) (*ecdsa.PrivateKey, error) {
	if _, err := os.Stat(filepath.Join(dir, certFile)); err == nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, certFile), os.ErrExist)
	}

	path := filepath.Join(dir, certKeyFile)
	key, err := readKey(path)
	if !errors.Is(err, os.ErrNotExist) {
		return key, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	return key, writeKey(path, key)
}

// Enrollment is the cluster's response to a successful request to join.
type Enrollment struct {
	Certificate []byte   // the new member's certificate, DER
	Authority   []byte   // the CA certificate, DER
	Key         []byte   // the CA's key, PKCS #8; only nodes receive it
	Members     []string // HOST:PORT
}

// Adopt stores the cluster's response in the directory that PrepareKey set up. It writes the
// certificate last, because that file marks the directory as complete.
func Adopt(dir string, e Enrollment) (Identity, error) {
	ca, err := x509.ParseCertificate(e.Authority)
	if err != nil {
		return Identity{}, fmt.Errorf("certificate of the authority: %w", err)
	}

	cert, err := x509.ParseCertificate(e.Certificate)
	if err != nil {
		return Identity{}, fmt.Errorf("certificate: %w", err)
	}

	id, err := IdentityOf(cert)
	if err != nil {
		return Identity{}, err
	}
	if err := ignoreSameCA(writeCert(filepath.Join(dir, caFile), ca), dir, ca); err != nil {
		return id, err
	}
	if err := SaveMembers(durable.Files{}, dir, e.Members); err != nil {
		return id, err
	}

	if len(e.Key) > 0 {
		err := writePEM(filepath.Join(dir, caKeyFile), "PRIVATE KEY", e.Key, 0o600)
		if err != nil && !errors.Is(err, os.ErrExist) {
			return id, err
		}
	}

	return id, writeCert(filepath.Join(dir, certFile), cert)
}

// ignoreSameCA returns err, unless err is os.ErrExist and the existing CA certificate in dir equals
// ca.
func ignoreSameCA(err error, dir string, ca *x509.Certificate) error {
	if !errors.Is(err, os.ErrExist) {
		return err
	}
	have, readErr := readCert(filepath.Join(dir, caFile))
	if readErr == nil && have.Equal(ca) {
		return nil
	}
	return err
}

// SaveMembers durably stores the addresses of the cluster's members. It replaces the file
// atomically, because without the list the gateway or node could not find its cluster after a
// crash.
func SaveMembers(files durable.Files, dir string, members []string) error {
	return files.Replace(filepath.Join(dir, membersFile), []byte(strings.Join(members, "\n")+"\n"))
}

// Members returns the addresses that SaveMembers stored. The list is empty if dir was not set up by
// joining a cluster.
func Members(dir string) ([]string, error) {
	b, err := os.ReadFile(filepath.Join(dir, membersFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(b)), err
}
