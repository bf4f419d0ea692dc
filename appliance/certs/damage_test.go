package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/tests/testenv"
)

// material returns the bytes of a certificate and its private key that a handshake uses.
func material(c *tls.Certificate) []byte {
	key, _ := c.PrivateKey.(*ecdsa.PrivateKey).Bytes() // the key has been parsed
	return slices.Concat(c.Leaf.Raw, key)
}

// TestFlipAtEveryByte flips a bit in each byte of each certificate and key. Loading must name the
// file, or yield exactly the same certificates and keys (G9).
//
//weir:no-race
func TestFlipAtEveryByte(t *testing.T) {
	root, now, seed := t.TempDir(), time.Now(), testenv.Seed(t)
	a, err := NewAuthority(filepath.Join(root, "ca"), now)
	if err == nil {
		_, err = a.Issue(filepath.Join(root, "node"), Node, "n1", now)
	}
	if err != nil {
		t.Fatal(err)
	}

	server := func(open func(durable.Files, string, []string, time.Time) (*Web, error)) func(string) ([]byte, error) {
		return func(dir string) ([]byte, error) {
			w, err := open(durable.Files{}, dir, []string{"localhost"}, now)
			if err != nil {
				return nil, err
			}
			return material(&w.Certificate), nil
		}
	}

	loaders := map[string]func(dir string) ([]byte, error){
		"web": server(OpenWeb),
		"nbd": server(OpenNBD),
		"ca": func(dir string) ([]byte, error) {
			a, err := OpenAuthority(dir)
			if err != nil {
				return nil, err
			}
			return material(&tls.Certificate{Leaf: a.cert, PrivateKey: a.key}), nil
		},
		"node": func(dir string) ([]byte, error) {
			l, err := Open(dir)
			if err != nil {
				return nil, err
			}
			return slices.Concat(material(l.current.Load()), l.Authority()), nil
		},
	}

	named, harmless := 0, 0
	for name, load := range loaders {
		dir := filepath.Join(root, name)
		want, err := load(dir)
		files, listErr := os.ReadDir(dir)
		if err := errors.Join(err, listErr); err != nil {
			t.Fatal(err)
		}

		for _, file := range files {
			flipEachByte(t, filepath.Join(dir, file.Name()), seed, func(at int) {
				switch got, err := load(dir); {
				case err == nil && bytes.Equal(got, want):
					harmless++
				case err != nil && strings.Contains(err.Error(), dir) && strings.Contains(err.Error(), file.Name()) && strings.Contains(err.Error(), "backup"):
					named++
				default:
					t.Fatalf("%s/%s, byte %d: the damage is not named: %v", name, file.Name(), at, err)
				}
			})
		}
	}

	t.Logf("%d flips were named, and %d changed nothing that is loaded", named, harmless)
}

// flipEachByte calls check once for each byte of a file, while one bit of that byte is flipped.
func flipEachByte(t *testing.T, path string, seed uint64, check func(at int)) {
	good, err := os.ReadFile(path)
	f, openErr := os.OpenFile(path, os.O_WRONLY, 0)
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for at, b := range good {
		_, flipErr := f.WriteAt([]byte{b ^ 1<<((seed+uint64(at))%7)}, int64(at))
		check(at)
		_, err := f.WriteAt([]byte{b}, int64(at))
		if err := errors.Join(flipErr, err); err != nil {
			t.Fatal(err)
		}
	}
}

// A CA certificate with a damaged name still verifies the signatures of its certificates, but no
// TLS handshake succeeds with it.
func TestDamagedNameOfAuthorityIsRepaired(t *testing.T) {
	node := filepath.Join(t.TempDir(), "node")
	own := Own{Authority: t.TempDir(), Identities: []string{node}}
	a, err := NewAuthority(own.Authority, time.Now())
	if err == nil {
		_, err = a.Issue(node, Node, "n1", time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}

	der, path := bytes.Clone(a.cert.Raw), filepath.Join(node, caFile)
	der[bytes.LastIndex(der, []byte(clusterSubject))] ^= 1
	if err := replaceCert(path, der); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(node); err == nil {
		t.Error("the damage was not detected")
	}

	repaired, err := own.RepairAuthority()
	if _, openErr := Open(node); repaired != path || err != nil || openErr != nil {
		t.Errorf("repaired %q: %v, %v", repaired, err, openErr)
	}
}
