package raftstore

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"golang.org/x/sys/unix"
)

// role is what a certificate says its owner is.
type role string

const (
	roleNode     role = rights.Node
	roleGateway  role = rights.Gateway
	roleOperator role = rights.Operator
)

// identity is who stands at the other end of a connection.
type identity struct {
	cluster string
	role    role
	name    string
	key     meta.Key
	issuer  meta.KeyHash // as the certificate says, so to be believed of our own only
}

var errIdentity = errors.New("certificate has no weir://CLUSTER/ROLE/NAME")

func identityOf(cert *x509.Certificate) (identity, error) {
	for _, u := range cert.URIs {
		r, name, ok := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		if u.Scheme == "weir" && ok && name != "" {
			return identity{cluster: u.Host, role: role(r), name: name, key: keyIn(cert, meta.Bearer{Role: r, Name: name}),
				issuer: sha256.Sum256(cert.AuthorityKeyId)}, nil
		}
	}
	return identity{}, errIdentity
}

func peerIdentity(state tls.ConnectionState) (identity, error) {
	if len(state.PeerCertificates) == 0 {
		return identity{}, errors.New("peer has no certificate")
	}
	return identityOf(state.PeerCertificates[0])
}

// ownIdentity reads who we are from our certificate and checks that it is the node called name.
func ownIdentity(conf *tls.Config, name string) (identity, error) {
	if conf == nil || len(conf.Certificates) == 0 || conf.ClientCAs == nil || conf.RootCAs == nil || conf.ServerName == "" {
		return identity{}, fmt.Errorf("%w: TLS lacks a certificate, a CA or the nodes' common name", errOptions)
	}
	leaf := conf.Certificates[0].Leaf
	if leaf == nil {
		var err error
		if leaf, err = x509.ParseCertificate(conf.Certificates[0].Certificate[0]); err != nil {
			return identity{}, fmt.Errorf("own certificate: %w", err)
		}
	}
	id, err := identityOf(leaf)
	if err != nil {
		return identity{}, fmt.Errorf("own certificate: %w", err)
	}
	if id.role != roleNode || id.name != name {
		return identity{}, fmt.Errorf("%w: certificate is of %s %s, this is node %s", errOptions, id.role, id.name, name)
	}
	return id, nil
}

// identityFile is where a data folder says who it is.
const identityFile = "node.json"

var errIdentityDamaged = errors.New("the file that says who the node is is damaged")

// folder is the identity of a data folder.
type folder struct {
	ID      ident.UUID      `json:"id"`
	Name    string          `json:"name"`
	Cluster ident.ClusterID `json:"cluster"`
}

// server is the Raft ID of the node in this folder.
func (f folder) server() string { return f.Name + "/" + f.ID.String() }

// readFolder reads the folder's identity. Errors: fs.ErrNotExist, errIdentityDamaged.
func readFolder(dir string) (f folder, err error) {
	path := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return f, err
	}
	if err = json.Unmarshal(b, &f); err == nil && f.ID.IsZero() {
		err = errors.New("it names no node")
	}
	if err != nil {
		return folder{}, fmt.Errorf("%w: %s: %w", errIdentityDamaged, path, err)
	}
	return f, nil
}

// openFolder reads the folder's identity, or gives it one, durably; fresh: it had none. Where the file is lost or damaged, what Raft keeps
// beside its votes says who the folder is; errNameless when that does not either.
func openFolder(dir, name string, cluster ident.ClusterID, log *slog.Logger) (f folder, fresh bool, err error) {
	path := filepath.Join(dir, identityFile)
	f, lost := readFolder(dir)
	if lost != nil {
		if f, err = folderOfRaft(dir, lost, log); err != nil {
			return folder{}, false, err
		}
		if fresh = f.ID.IsZero(); fresh {
			f = folder{ID: ident.NewUUID(), Name: name, Cluster: cluster}
		} else {
			log.Warn("the file that says who this node is was made again of what Raft's log has", "file", path, "err", lost)
		}
	}
	if f.Name != name || f.Cluster != cluster {
		return folder{}, false, fmt.Errorf("%w: %s is the folder of node %q of cluster %s, this is %q of %s",
			errOptions, dir, f.Name, f.Cluster, name, cluster)
	}
	if lost == nil {
		return f, false, nil
	}
	return f, fresh, writeFolder(dir, f)
}

// writeFolder makes f the folder's identity, durably.
func writeFolder(dir string, f folder) error {
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return durable.Replace(filepath.Join(dir, identityFile), append(b, '\n'))
}

// lockFolder keeps a second process out of the folder until the file is closed.
func lockFolder(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is in use by another process: %w", dir, err), f.Close())
	}
	return f, nil
}
