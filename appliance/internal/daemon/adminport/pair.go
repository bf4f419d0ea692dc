package adminport

import (
	"crypto/tls"
	"net"
	"net/netip"
	"path/filepath"

	"github.com/weirstor/weir/admin/plainhttp"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// ListenAt makes the port reachable at the service address of a pair, unless it is on loopback. The
// zero address undoes that. Calls must not overlap.
func (s *Port) ListenAt(service netip.Addr) (err error) {
	if s.extra != nil {
		_ = s.extra.Close() // it fails only if it is closed already
		s.extra = nil
	}
	if !service.IsValid() || s.server == nil || isLoopback(s.listener.Addr()) {
		return nil
	}
	if _, s.extra, err = daemon.ListenAlsoAt("admin", []net.Listener{s.listener}, service); s.extra != nil {
		s.server.Serve(s.withTLS(s.extra))
	}
	return err
}

// withTLS wraps l in TLS if the port uses it.
func (s *Port) withTLS(l net.Listener) net.Listener {
	if s.web == nil {
		return l
	}
	return tls.NewListener(plainhttp.Redirect(l), &tls.Config{
		MinVersion:         tls.VersionTLS12,
		NextProtos:         []string{"http/1.1"},
		GetConfigForClient: s.web.Current,
	})
}

// ownDir returns the directory in which this process may write files of the given kind. The
// secondary of a pair has its own, because the rest of its data directory belongs to the primary.
func (s *Port) ownDir(name string) string {
	if s.proc.Secondary != nil {
		return filepath.Join(s.proc.Config.Data, daemon.PairDir, name)
	}
	return filepath.Join(s.proc.Config.Data, name)
}

// primaryCertificate returns the files of the self-signed certificate that the secondary of a pair
// has received from the primary. With it, a client needs only one fingerprint for both gateways.
func (s *Port) primaryCertificate() (cert, key string, ok bool) {
	if s.proc.Secondary == nil {
		return "", "", false
	}
	cert, key = certs.WebFiles(filepath.Join(s.proc.Config.Data, "web"))
	_, err := tls.LoadX509KeyPair(cert, key)
	return cert, key, err == nil
}
