package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/textfile"
)

// ServerTLS holds the certificates of the NBD server or the admin port. Changed files are reloaded
// when the next client connects.
type ServerTLS struct {
	Service            string // names the server in errors
	Cert, Key, Clients string // paths; clients may be empty
	Failed             func(error)
	Changed            func(chain []byte) // called with each newly loaded certificate; may be nil

	mu struct {
		sync.Mutex
		stamps [3]fileStamp // of the files when they were last read
		config *tls.Config
		chain  []byte // the certificate and its intermediates, as PEM
	}
}

// fileStamp identifies one version of a file.
type fileStamp struct {
	size  int64
	mtime time.Time
	inode uint64
}

// Open reads the files for the first time.
func (d *ServerTLS) Open() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.stamps = d.stat()
	d.mu.config, d.mu.chain, err = d.load()
	if err == nil && d.Changed != nil {
		d.Changed(d.mu.chain)
	}
	return err
}

// PEM returns the certificate in use.
func (d *ServerTLS) PEM() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.chain
}

// Current returns the configuration for a connecting client; see tls.Config.GetConfigForClient.
func (d *ServerTLS) Current(*tls.ClientHelloInfo) (*tls.Config, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	now := d.stat()
	if now == d.mu.stamps {
		return d.mu.config, nil
	}

	d.mu.stamps = now
	next, chain, err := d.load()
	if err != nil {
		d.Failed(err) // once for each change
		return d.mu.config, nil
	}

	d.mu.config, d.mu.chain = next, chain
	if d.Changed != nil {
		d.Changed(chain)
	}
	return next, nil
}

// stat returns the stamps of the files. An inaccessible file has the zero stamp.
func (d *ServerTLS) stat() (out [3]fileStamp) {
	for i, path := range []string{d.Cert, d.Key, d.Clients} {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		out[i] = fileStamp{size: info.Size(), mtime: info.ModTime()}
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			out[i].inode = st.Ino
		}
	}
	return out
}

// load reads the files.
func (d *ServerTLS) load() (*tls.Config, []byte, error) {
	chain, err1 := textfile.Read(d.Cert)
	key, err2 := textfile.Read(d.Key)
	pair, err := tls.X509KeyPair(chain, key)
	if err = errors.Join(err1, err2, err); err != nil {
		return nil, nil, fmt.Errorf("%w: certificate of the %s: %w", api.ErrInvalid, d.Service, err)
	}

	out := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}
	if d.Clients == "" {
		return out, chain, nil
	}

	b, err := textfile.Read(d.Clients)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: authorities of NBD clients: %w", api.ErrInvalid, err)
	}

	out.ClientCAs, out.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
	if !out.ClientCAs.AppendCertsFromPEM(b) {
		return nil, nil, fmt.Errorf("%w: authorities of NBD clients: no certificate in %s", api.ErrInvalid, d.Clients)
	}
	return out, chain, nil
}

// VerifiesTLSClients reports whether client certificates can be checked.
func (s *Process) VerifiesTLSClients() bool {
	return s.Config.NBDTLSClients != "" && s.Config.NBDTLS != config.Off
}

// HostNames returns the host names, besides IP addresses, under which the admin port accepts
// requests.
func (s *Process) HostNames() []string {
	if h, err := os.Hostname(); err == nil {
		return append([]string{strings.ToLower(h)}, s.Config.Hosts...)
	}
	return s.Config.Hosts
}

// WebNames returns the names for a self-signed certificate of a server that listens at a.
func (s *Process) WebNames(a net.Addr) []string {
	names := append([]string{"localhost"}, s.HostNames()...)
	if s.ServiceAddress.IsValid() {
		names = append(names, s.ServiceAddress.String())
	}
	if t, ok := a.(*net.TCPAddr); ok && !t.IP.IsUnspecified() {
		return append(names, t.IP.String())
	}

	all, err := net.InterfaceAddrs()
	if err != nil {
		return names
	}

	for _, x := range all {
		if n, ok := x.(*net.IPNet); ok {
			names = append(names, n.IP.String())
		}
	}

	return names
}
