package appliance

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
)

// serverTLS holds the certificates of the NBD server, or of the admin port. Files that change are read again at the next client.
type serverTLS struct {
	what               string // whose they are, for people
	cert, key, clients string // paths; clients may be empty
	failed             func(error)
	changed            func(chain []byte) // is told of each certificate; may be nil

	mu struct {
		sync.Mutex
		stamps [3]fileStamp // of the files when they were last read
		config *tls.Config
		chain  []byte // PEM; certificate and what leads to its authority
	}
}

// fileStamp tells one content of a file from another.
type fileStamp struct {
	size  int64
	mtime time.Time
	inode uint64
}

// openNBDTLS reads the certificates that are configured. Without any, Weir makes one for names.
func (s *frontends) openNBDTLS(names []string) (*serverTLS, error) {
	d := &serverTLS{what: "NBD server", cert: s.proc.cfg.NBDTLSCert, key: s.proc.cfg.NBDTLSKey, clients: s.proc.cfg.NBDTLSClients}
	d.failed = func(err error) {
		s.proc.event("warning", "nbd.tls", "the NBD server goes on with the certificates that it has: "+err.Error())
	}
	if d.cert == "" {
		dir := filepath.Join(s.proc.cfg.Data, "nbd-tls")
		w, err := certs.OpenNBD(dir, names, time.Now())
		if err != nil {
			return nil, err
		}
		d.cert, d.key = certs.WebFiles(dir)
		s.proc.log.Info("the NBD server has a certificate of its own making", "file", d.cert, "certificate sha256", w.Fingerprint)
	}
	return d, d.open()
}

// open reads the files for the first time.
func (d *serverTLS) open() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.stamps = d.look()
	d.mu.config, d.mu.chain, err = d.load()
	if err == nil && d.changed != nil {
		d.changed(d.mu.chain)
	}
	return err
}

// pem returns the certificate in use.
func (d *serverTLS) pem() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.chain
}

// current returns the certificates for a client that has just come; see tls.Config.GetConfigForClient.
func (d *serverTLS) current(*tls.ClientHelloInfo) (*tls.Config, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.look()
	if now == d.mu.stamps {
		return d.mu.config, nil
	}
	d.mu.stamps = now
	next, chain, err := d.load()
	if err != nil {
		d.failed(err) // once for each change
		return d.mu.config, nil
	}
	d.mu.config, d.mu.chain = next, chain
	if d.changed != nil {
		d.changed(chain)
	}
	return next, nil
}

// look returns what the files look like. One that can not be looked at has the zero stamp.
func (d *serverTLS) look() (out [3]fileStamp) {
	for i, path := range []string{d.cert, d.key, d.clients} {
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
func (d *serverTLS) load() (*tls.Config, []byte, error) {
	chain, err1 := os.ReadFile(d.cert)
	key, err2 := os.ReadFile(d.key)
	pair, err := tls.X509KeyPair(chain, key)
	if err = errors.Join(err1, err2, err); err != nil {
		return nil, nil, fmt.Errorf("%w: certificate of the %s: %w", api.ErrInvalid, d.what, err)
	}
	out := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}
	if d.clients == "" {
		return out, chain, nil
	}
	b, err := os.ReadFile(d.clients)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: authorities of NBD clients: %w", api.ErrInvalid, err)
	}
	out.ClientCAs, out.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
	if !out.ClientCAs.AppendCertsFromPEM(b) {
		return nil, nil, fmt.Errorf("%w: authorities of NBD clients: no certificate in %s", api.ErrInvalid, d.clients)
	}
	return out, chain, nil
}

// knowsTLSClients reports whether client certificates can be checked.
func (s *process) knowsTLSClients() bool {
	return s.cfg.NBDTLSClients != "" && s.cfg.NBDTLS != config.Off
}
