package appliance

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
)

// adminLook is how often the files of the admin port's certificate are looked at, beside at each connection.
const adminLook = 10 * time.Second

// adminTLS makes l speak TLS where it is to: outside loopback, unless it is switched off, and where it is switched on.
func (s *adminPort) adminTLS(l net.Listener) (net.Listener, error) {
	local := isLoopback(l.Addr())
	if s.proc.cfg.AdminTLS == config.Off || s.proc.cfg.AdminTLS == "auto" && local && s.proc.cfg.AdminTLSCert == "" {
		if !local {
			s.proc.log.Warn("the admin port is open to others without TLS: passwords and tokens can be read on the way", "address", l.Addr().String())
		}
		return l, nil
	}
	d := &serverTLS{what: "admin port", cert: s.proc.cfg.AdminTLSCert, key: s.proc.cfg.AdminTLSKey}
	d.failed = func(err error) {
		s.proc.event("warning", "admin.tls", "the admin port goes on with the certificate that it has: "+err.Error())
	}
	d.changed = func(pem []byte) {
		s.proc.log.Info("the admin port has a certificate", "certificate sha256", certs.Fingerprint(pem))
		run := s.run.Load()
		if run == nil {
			return
		}
		if err := run.SetCertificate(pem); err != nil {
			s.proc.log.Warn("commands on this machine do not know the new certificate of the admin port", "error", err)
		}
	}
	if d.cert == "" {
		dir := filepath.Join(s.proc.cfg.Data, "web")
		if _, err := certs.OpenWeb(dir, s.proc.webNames(l.Addr()), time.Now()); err != nil {
			return nil, err
		}
		d.cert, d.key = certs.WebFiles(dir)
	}
	if err := d.open(); err != nil {
		return nil, err
	}
	s.web = d
	s.watchAdminTLS(d)
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetConfigForClient: d.current}), nil
}

// watchAdminTLS looks at the files from time to time, so that commands on this machine, which compare with the run file,
// know a new certificate before they meet it.
func (s *adminPort) watchAdminTLS(d *serverTLS) {
	s.proc.closing.every("certificate of the admin port", adminLook, func(context.Context) {
		_, _ = d.current(nil) // an error has been told of
	})
}

// fingerprint returns the SHA-256 of the port's certificate in hexadecimal, or "" without TLS.
func (s *adminPort) fingerprint() string {
	if s.web == nil {
		return ""
	}
	return certs.Fingerprint(s.web.pem())
}
