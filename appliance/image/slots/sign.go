package slots

import (
	"archive/tar"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/textfile"
)

const pemType = "PRIVATE KEY"

// NewKey generates a key pair for signing update files. It durably writes the private key to path,
// which must not exist, as PKCS #8 in PEM (RFC 8410) that only the owner can read. `openssl genpkey
// -algorithm ed25519` produces the same format.
func NewKey(path string) (PublicKey, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return PublicKey{}, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return PublicKey{}, err
	}
	return PublicKey{public}, durable.Create(path, durable.OwnerOnly, pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der}))
}

// PublicOf returns the public key for the private key in the file at path.
func PublicOf(path string) (PublicKey, error) {
	private, err := privateKey(path)
	if err != nil {
		return PublicKey{}, err
	}
	return PublicKey{private.Public().(ed25519.PublicKey)}, nil
}

func privateKey(path string) (ed25519.PrivateKey, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}

	block, _ := pem.Decode(text)
	if block == nil || block.Type != pemType {
		return nil, fmt.Errorf("%w: %s holds no %s in PEM", ErrKey, path, pemType)
	}

	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrKey, path, err)
	}

	private, ok := key.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%w: %s holds a key of type %T, want one of Ed25519", ErrKey, path, key)
	}
	return private, nil
}

// Sign signs the update file at path with the private key at keyPath. It replaces the file
// atomically and durably. The output is deterministic.
func Sign(path, keyPath string) (Manifest, error) {
	key, err := privateKey(keyPath)
	if err != nil {
		return Manifest{}, err
	}

	in, err := os.Open(path)
	if err != nil {
		return Manifest{}, err
	}
	defer func() { _ = in.Close() }() // the file is read-only

	var m Manifest
	err = durable.ReplaceWith(path, durable.ForAll, func(out io.Writer) (err error) {
		m, err = resign(out, in, key)
		return err
	})
	if err != nil {
		return m, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// resign copies an update file with a new signature.
func resign(w io.Writer, r io.Reader, key ed25519.PrivateKey) (Manifest, error) {
	from, to := tar.NewReader(r), tar.NewWriter(w)
	m, h, err := readManifest(from)
	if err != nil {
		return m, err
	}

	m.sign(key)
	text, err := json.Marshal(m)
	if err != nil {
		return m, err
	}

	h.Size = int64(len(text))
	if err := to.WriteHeader(h); err != nil {
		return m, err
	}
	if _, err := to.Write(text); err != nil {
		return m, err
	}

	for {
		h, err := from.Next()
		if errors.Is(err, io.EOF) {
			return m, to.Close()
		}
		if err != nil {
			return m, fmt.Errorf("%w: %w", ErrUpdate, err)
		}
		if err := to.WriteHeader(h); err != nil {
			return m, err
		}
		if _, err := io.Copy(to, from); err != nil {
			return m, err
		}
	}
}
