package adminport

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// adminLook is how often the files of the admin port's certificate are looked at, beside at each connection.
const adminLook = 10 * time.Second

// adminTLS makes l speak TLS where it is to: outside loopback, unless it is switched off, and where it is switched on.
func (s *Port) adminTLS(l net.Listener) (net.Listener, error) {
	local := isLoopback(l.Addr())
	if s.proc.Config.AdminTLS == config.Off || s.proc.Config.AdminTLS == "auto" && local && s.proc.Config.AdminTLSCert == "" {
		if !local {
			s.proc.Log.Warn("the admin port is open to others without TLS: passwords and tokens can be read on the way", "address", l.Addr().String())
		}
		return l, nil
	}
	d := &daemon.ServerTLS{Service: "admin port", Cert: s.proc.Config.AdminTLSCert, Key: s.proc.Config.AdminTLSKey}
	d.Failed = func(err error) {
		s.proc.Event("warning", "admin.tls", "the admin port goes on with the certificate that it has: "+err.Error())
	}
	d.Changed = func(pem []byte) {
		s.proc.Log.Info("the admin port has a certificate", "certificate sha256", certs.Fingerprint(pem))
		run := s.run.Load()
		if run == nil {
			return
		}
		if err := run.SetCertificate(pem); err != nil {
			s.proc.Log.Warn("commands on this machine do not know the new certificate of the admin port", "error", err)
		}
	}
	if d.Cert == "" {
		dir := filepath.Join(s.proc.Config.Data, "web")
		if _, err := certs.OpenWeb(dir, s.proc.WebNames(l.Addr()), time.Now()); err != nil {
			return nil, err
		}
		d.Cert, d.Key = certs.WebFiles(dir)
	}
	if err := d.Open(); err != nil {
		return nil, err
	}
	s.web = d
	s.watchAdminTLS(d)
	return tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetConfigForClient: d.Current}), nil
}

// watchAdminTLS looks at the files from time to time, so that commands on this machine, which compare with the run file,
// know a new certificate before they meet it.
func (s *Port) watchAdminTLS(d *daemon.ServerTLS) {
	s.proc.Closers.Every("certificate of the admin port", adminLook, func(context.Context) {
		_, _ = d.Current(nil) // an error has been told of
	})
}

// Fingerprint returns the SHA-256 of the port's certificate in hexadecimal, or "" without TLS.
func (s *Port) Fingerprint() string {
	if s.web == nil {
		return ""
	}
	return certs.Fingerprint(s.web.PEM())
}
